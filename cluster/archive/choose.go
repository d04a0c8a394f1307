package archive

import (
	"cmp"
	"slices"
)

// Base is a starting point for a recovery: a checkpoint, and the journal that follows it.
type Base struct {
	Item
	Reaches uint64 // last log index of the journal that follows without a gap
}

// Candidates returns the usable bases, the best first: highest generation, then highest log index, then oldest
// checkpoint, whose journal shows the time of the last change. Content is not checked here; if a checkpoint is damaged,
// the caller tries the next base.
func Candidates(found []Item) (bases []Base) {
	for _, checkpoint := range complete(found) {
		_, to := Follow(found, checkpoint.Generation, checkpoint.Index)
		bases = append(bases, Base{checkpoint, to})
	}
	slices.SortStableFunc(bases, func(a, b Base) int {
		return cmp.Or(cmp.Compare(b.Generation, a.Generation), cmp.Compare(b.Reaches, a.Reaches),
			cmp.Compare(a.Index, b.Index))
	})
	return bases
}
