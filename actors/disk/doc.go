// Package disk runs one disk of a node. The Disk actor opens, fences, settles, drops, checks and reports its volumes,
// and one Volume actor per writable copy does its group commit. One pipeline actor per peer disk sends the primaries'
// batches to the followers there. The data directory is a disk that also keeps the reserve for log and catalog.
//
// It owns the volume files (through volume.Store). It refuses orders of an older epoch than the highest it has
// accepted, appends to a generation that is not open, and appends while the disk is below its reserve. The catalog's
// row decides the state of a volume; the disk only reports and executes orders.
//
// Invariants:
//   - A higher epoch is made durable before its orders run. Orders of a lower epoch never run.
//   - The steps that open, fence, settle or drop a copy run in the order in which they were issued.
//   - No mailbox waits for the disk, so reports continue while it hangs. Only the data directory can halt the node.
//   - A tier 1 append is acknowledged only after every member has fsynced it, a tier 2 append after the primary has.
//   - A follower writes what the primary wrote at the same offset, or stops.
//   - A crashed pipeline can stop a volume, but can neither acknowledge an append nor make it wait without a limit.
//   - After a failed fsync a volume takes no more appends, ever, in that generation.
//   - A received copy is complete only after all its bytes were checked against the seal. An existing copy is replaced
//     only by a complete one.
//   - A delete removes only the copy with the named replica generation. A disk error never deletes anything.
//   - A damaged or incomplete copy is never the source for another disk's copy.
//   - A restarted volume actor stops writing and reports that, and the master seals the volume.
//
// Read first: volume.go (group commit), replicate.go (primary and followers), pipeline.go (window, retries, lag),
// disk.go and open.go (opening and fencing), settle.go (catching up or creating a copy), bandwidth.go and budget.go
// (limits), copy_record.go (compaction), scrub.go and routine.go (checks), report.go, health.go and probe.go (faults).
package disk
