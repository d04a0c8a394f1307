// Package compaction chooses sealed volumes to retire (docs/design.md "Compaction"): volumes without live content,
// volumes with too much dead content, small volumes that can be merged, and volumes that are damaged in every copy. The
// master's compactor moves their readable content and drops them.
//
// It has no state: the same rows and settings give the same choice. It leaves out volumes that could not be emptied.
// Imports cluster/model, cluster/placement (which disks are short of space) and messages.
//
// space.go has the account of dead and pinned space, and says how much to evict. pins.go says what a backup holds.
//
// Invariants: for each worker and tier, no volume is chosen beyond MaxRetiring with MaxRetiringBytes of content, plus
// MaxSalvage damaged ones. A volume that is not verified yet, or has a lost range, is chosen only if it has no live
// content.
package compaction
