// Package storage has the catalog's rules for workers, jobs, volumes, replicas and the pins of backups. It counts the
// live records of each volume, but knows nothing of files. Read first: volume.go, worker.go.
package storage
