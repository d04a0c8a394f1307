// Package placement chooses where bytes go (docs/design.md "Placement"). Pick chooses the workers of a volume by score,
// and Choose selects the open volume for a write.
//
// It has no state and no randomness: the same input gives the same choice. Imports cluster/model, cluster/license
// (which placements are licensed) and messages.
package placement
