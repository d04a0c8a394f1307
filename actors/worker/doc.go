// Package worker is the actor that supervises the disks of a node. It examines the paths that the node was given, runs
// one child (actors/disk) for each open disk and one for the data directory, and combines their reports. It closes a
// disk that has failed or is no longer needed. It keeps examining paths without an open disk, so to replace a disk, an
// operator only mounts a new file system.
//
// A mount is a path, and a disk is an identity, stored in the disk.yaml of a directory. They are tracked separately,
// because disks may swap paths. The node.yaml in the data directory remembers both. cluster/disks decides whether a
// directory is attached, formatted, adopted or refused.
//
// Any call to a disk may hang for ever. Each attempt to use a path therefore runs as a job on its own device, and the
// actor never waits for it. Most messages only update the state, and reconcile then takes the steps that are due.
//
// # States
//
// A mount that is listed (see listing) goes through these states. After a refusal, a failure or the release of its
// disk, it is idle for two seconds:
//
//	idle ──▶ examining ──▶ opening ──▶ has an open disk ──▶ idle
//
// A disk that the node knows is in one of these:
//
//	open       disk.at is its mount. Its actor starts once node.yaml has that mount
//	stopping   it was released because it failed, vanished, was drained or was removed; disk.child is still set
//	closed     it can be opened again at any path, or be forgotten
//
// Two facts are independent of that state. A disk is absent if it is known not to be at its path, and Removed if the
// log says that an operator has taken it out of the cluster.
//
// # Messages
//
//	DiskReport           from each child; those of the data directory are the worker's clock
//	WorkerReport         to the master's coordinator and the local member actor: the state of all disks
//	MasterReady          from the member actor; a new master gets a report immediately
//	SettingsChanged      from the member actor, passed on to the children
//	DisksChanged         from the member actor: the rows that the log has for this node's disks
//	WorkerInfo           from the master's membership actor: those rows, and how many volumes each disk has
//	AddDisk              from an operator; answered when the disk is in use, or was refused
//	CheckAdoption        to the master's membership actor, about a disk of a removed node or a removed disk
//
// # Invariants
//
//   - A disk gets its actor only after node.yaml has its mount. Otherwise the next start could format a bare mount
//     point.
//   - A disk is open at one path at most, and is not opened again while work from its previous use is in flight.
//   - Nothing is written to a directory that is refused.
//   - A disk that hangs or fails never stops the others. If its actor keeps crashing, only that disk fails.
//
// # Restart
//
// Open disks and unfinished jobs are in State, which outlives the actor. A restart of the actor only stops the
// children, which reconcile starts again. A restart of the process loses State. The mounts and disks are then loaded
// from node.yaml and the configuration, all paths are examined again, and the rows come from the master. The waits of
// failed disks and unanswered AddDisk requests are lost.
//
// Start reading at worker.go, then mounts.go (from a path to an open disk), disks.go (from there to its release) and
// known.go (what the node remembers).
package worker
