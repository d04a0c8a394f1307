// Package fsck checks a node's data directory and its disks while no node uses them, and changes nothing in them.
//
// A data directory may hold a copy of the cluster's Raft log: snapshots of the catalog (the metadata) in snapshots/,
// and the entries since in log/. Only the voters and learners of the log have one. File content is in volumes, of which
// every node can have copies.
//
// A volume is a large file of records. Its members are the disks that have a copy of it, or a fragment if it is
// erasure-coded. The first member is the primary, which orders the writes. An extent is a file's reference to a record.
// A seal closes a volume for writes, and notes in the catalog how much each member has. A member is verified once it is
// known to have the whole sealed volume.
//
// The check runs a node's startup code (data directory, snapshot, log, catalog, volumes) over an overlay that keeps all
// writes in memory (overlay.go). So it sees what a start would see, repairs included, without changing the disk. Then
// it checks the catalog against its own invariants, the volumes against the catalog, and the content of every file
// against its checksum. Without a catalog, it checks only the records in the volumes.
//
// Damage is a Problem in the report, and the check continues as far as it can. An error means that the check itself
// could not run. The states that a normal stop or a crash leaves are no problems, such as a copy that is still catching
// up (behind.go), or a copy that was deleted because of one of the newest log entries (state.go).
//
// It repairs nothing, and does not check copies on other nodes.
//
// Read first: check.go, report.go.
package fsck
