// Package storage has the catalog's rules for workers, disks, jobs, volumes, replicas and backup pins. It counts the
// live records of each volume, but knows nothing of files. cluster/health has the limit of disks.
//
// The catalog is the deterministic state machine that applies the replicated log, and State is one of its layers. Each
// command is a method of State. It gets the log entry, and returns a success or a refusal; a refusal changes nothing.
// Every node must compute the same rows and results, so a rule uses no clock and no random numbers. A rule changes only
// together with the cluster version, and keeps its old form for older clusters: State.Since chooses between the two.
// model.Version02 is cluster version 31, that of release 0.2.
//
// A member is the entry for one copy in the row of a volume, and its replica generation is a number that identifies
// that copy. It is verified once it is known to be complete. If it is fenced, its length is known and it takes no more
// writes. A member of a coded volume has one fragment of each record, and any k distinct fragments restore it.
// VolumeRow.Tolerates is negative if the accepted members are too few to read the volume. CommittedEnd is the end of
// the last record to which a commit has referred, and SealedEnd is the length of a sealed volume.
//
// A member with a Job that is not verified is a copy that this job is still making. A recovery rebuilds the catalog
// from an older state, after which the scan reads the records that it lacks. A takeover lets one node continue the log
// alone, and supersedes the other nodes that had the log. Both start a new generation of the cluster.
//
// Read first: volume.go, worker.go.
package storage
