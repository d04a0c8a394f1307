// Package compaction chooses sealed volumes to retire (docs/design.md "Compaction"): volumes without live content,
// volumes with too much dead content, small volumes that can be merged, and volumes that are damaged in every copy. The
// master's compactor moves their readable content and drops them.
//
// The same rows and settings give the same choice. It leaves out volumes that could not be emptied.
// Imports cluster/license, cluster/model, cluster/placement (which disks are short of space), cluster/tier and
// messages.
//
// space.go has the account of dead and pinned space, and says how much to evict. pins.go says what a backup holds.
// target.go says which scheme a moved record gets, and conversion.go when records are moved to change their scheme.
// yield.go says how moves yield to clients. merges.go limits how often a record is merged.
//
// Invariants: for each disk, tier and scheme, no volume is chosen beyond MaxRetiring with MaxRetiringBytes, plus
// as many coded ones that repair cannot restore, as many that may wait for a disk without room, and any number of
// damaged ones. Any other volume that is not verified yet, or has a lost range, is chosen only if it has no live
// content.
//
// It takes what members survive from cluster/durability.
package compaction
