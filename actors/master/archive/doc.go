// Package archive keeps a copy of the catalog outside of the log, in case every voter is lost. It writes checkpoints
// (snapshots of the catalog) and the commit journal (the log's entries since) as files of the system's tenant into
// volumes of tier 1, where `tiercel recover` finds them, and deletes the files that no recovery needs any more. It also
// prepares the snapshot of a backup.
//
// It owns nothing durable: a new master's archive lists the files and continues. Which files are due is decided by
// cluster/archive.
//
// Invariant: an entry is reported as archived only after every member of its volume has fsynced it.
//
// Read first: archive.go, then checkpoint.go, journal.go and merge.go.
package archive
