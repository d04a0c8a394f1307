// Package disk is the part of a node that holds volumes: the Worker actor opens,
// fences, settles, drops, checks and reports them, and one Volume actor per writable copy does
// its group commit. One pipeline actor per peer sends the primaries' batches to the followers on that peer.
//
// It owns the volume files (through volume.Store). It refuses orders of an older epoch than the highest it has
// accepted, appends to a generation that is not open, and appends while the disk is below its reserve. The catalog's
// row decides the state of a volume; the worker only reports and executes orders.
//
// Invariants:
//   - A higher epoch is made durable before its orders run. Orders of a lower epoch never run.
//   - A tier 1 append is acknowledged only after every member has fsynced it, a tier 2 append after the primary has.
//   - A follower writes what the primary wrote at the same offset, or stops.
//   - A crashed pipeline can stop a volume, but can neither acknowledge an append nor make it wait without a limit.
//   - After a failed fsync a volume takes no more appends, ever, in that generation.
//   - A received copy is complete only after all its bytes were checked against the seal. An existing copy is replaced
//     only by a complete one.
//   - A delete removes only the copy with the named replica generation. A disk error never deletes anything.
//   - A damaged or incomplete copy is never the source for another worker's copy.
//   - A restarted volume actor stops writing and reports that, and the master seals the volume.
//
// Read first: volume.go (group commit), replicate.go (primary and followers), pipeline.go (window, retries, lag),
// worker.go and open.go (opening and fencing), settle.go (catching up or creating a copy), bandwidth.go (rate limits),
// copy_record.go (compaction), drop.go, scrub.go (checks), disk.go (capacity and disk health).
package disk
