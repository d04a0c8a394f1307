// Package fsck checks a node's data directory while no node uses it, and
// changes nothing in it.
//
// It runs a node's startup code (data directory, snapshot, log, catalog, volumes) over an overlay that keeps all writes
// in memory (overlay.go). So it sees what a start would see, repairs included, without changing the disk. Then it
// checks the catalog against its own invariants, the volumes against the catalog, and the content of every file against
// its checksum.
//
// A copy that is still catching up is counted, and is no problem (behind.go).
//
// It repairs nothing, and does not check copies on other nodes.
//
// Read first: check.go, report.go.
package fsck
