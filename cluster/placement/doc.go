// Package placement chooses where bytes go (docs/design.md "Placement"). Rank scores the disks, Pick chooses the
// disks of a volume from that ranking, and Choose selects the open volume for a write.
//
// It has no state and no randomness: the same input gives the same choice. Imports cluster/model, cluster/tier,
// cluster/license (which placements are licensed) and messages.
//
// It takes what members survive from cluster/durability.
package placement
