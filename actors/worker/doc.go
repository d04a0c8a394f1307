// Package worker supervises the disks of a node. It examines the paths that the node was given, runs one child for each
// open disk, combines their reports, and closes a disk that has failed or is no longer needed. It keeps examining paths
// without an open disk, so mounting a file system there is all that an operator does.
//
// Any call to a disk may hang for ever, so each attempt has its own device, and nothing waits for it. Open disks and
// unfinished work are in State, which outlives restarts of the actor. Messages only update that state; reconcile then
// takes the steps that are due.
//
// Read first: worker.go, then mounts.go (from a path to an open disk) and disks.go (from there to its release). The
// rule for a directory is in cluster/disks.
package worker
