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

// Candidates returns the usable bases, the best first: highest generation, then highest log index. Among equals the
// older kept checkpoint comes first, because its journal shows the time of the last change. Deleted checkpoints that
// are still in volumes come last, because they have more to replay. Content is not checked here; if a checkpoint is
// damaged, the caller tries the next base.
func Candidates(found []Item) (bases []Base) {
	points := complete(found)
	slices.Reverse(points[:min(len(points), KeepCheckpoints)])
	for _, checkpoint := range points {
		_, to := Follow(found, checkpoint.Generation, checkpoint.Index)
		bases = append(bases, Base{checkpoint, to})
	}
	slices.SortStableFunc(bases, func(a, b Base) int {
		return cmp.Or(cmp.Compare(b.Generation, a.Generation), cmp.Compare(b.Reaches, a.Reaches))
	})
	return bases
}
