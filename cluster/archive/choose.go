package archive

import (
	"cmp"
	"slices"
)

// Base is a starting point for a recovery: a checkpoint, and the journal that follows it.
type Base struct {
	Generation uint64
	Index      uint64 // of the checkpoint
	Of         uint32 // number of its parts
	Segments   []Item // in order, without a gap
	To         uint64 // last log index of the segments
}

// Candidates returns the usable bases, the best first: highest generation, then highest log index, then oldest
// checkpoint. An older checkpoint has a longer journal, which identifies more records as committed. Content is not
// checked here; if a checkpoint is damaged, the caller tries the next base.
func Candidates(found []Item) (bases []Base) {
	for _, p := range complete(found) {
		b := Base{Generation: p.generation, Index: p.index}
		for _, i := range found {
			if i.Kind == Checkpoint && i.Generation == p.generation && i.Index == p.index {
				b.Of = i.Of
				break
			}
		}
		b.Segments, b.To = follow(found, p.generation, p.index)
		bases = append(bases, b)
	}
	slices.SortStableFunc(bases, func(a, b Base) int {
		return cmp.Or(cmp.Compare(b.Generation, a.Generation), cmp.Compare(b.To, a.To), cmp.Compare(a.Index, b.Index))
	})
	return bases
}

// Follow lists the segments that go on from a log index of a generation without a gap.
func Follow(found []Item, generation, from uint64) []Item {
	segments, _ := follow(found, generation, from)
	return segments
}
