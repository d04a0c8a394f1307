// Package storage has the catalog's rules for workers, disks, jobs, volumes, replicas and backup pins. It counts the
// live records of each volume, but knows nothing of files. cluster/health has the limit of disks.
// Read first: volume.go, worker.go.
package storage
