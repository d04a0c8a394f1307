// Package archive decides how the catalog is archived outside the log, and which parts a recovery uses (docs/design.md
// "Volumes": checkpoints and a commit journal in volumes of tier 1). A checkpoint is a whole catalog snapshot, in
// parts; a journal segment is a run of log entries. Both are files of the system's own tenant. Their paths describe
// them, so a scan of the volumes finds them without a catalog.
//
// It owns the names (names.go), when to write and what to retire (plan.go), which segments to merge (merge.go),
// which log entries are worth writing (visible.go), and which checkpoint and segments a recovery
// builds on (choose.go). It refuses to continue one generation's journal with
// another's: after a take-over the same log index may mean something else.
//
// Invariants: nothing is retired that the newest two complete checkpoints need; a checkpoint with a missing part is not
// used; a journal is followed only as far as it has no gap.
//
// Pure: no clock, I/O or goroutine. Read first: plan.go, choose.go.
package archive
