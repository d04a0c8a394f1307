// Package storage has the catalog's rules for workers, disks, jobs, volumes, replicas and backup pins. It counts the
// live records of each volume, but knows nothing of files. cluster/health has the limit of disks.
//
// The catalog is the deterministic state machine that applies the replicated log, and State is one of its layers. Each
// command is a method of State. It gets the log entry, and returns a success or a refusal; a refusal changes nothing.
// Every node must compute the same rows and results, so a rule uses no clock and no random numbers. A rule changes only
// together with the cluster version, and keeps its old form for older clusters: State.Since chooses between the two.
// model.Version02 is cluster version 31, that of release 0.2.
//
// Read first: volume.go, worker.go.
package storage
