package archive

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sized returns segments of one entry each, from log index 101 on.
func sized(bytes ...uint64) (segments []Item) {
	for n, size := range bytes {
		index := 101 + uint64(n)
		segments = append(segments, Item{Kind: Journal, Generation: 1, From: index, To: index, Bytes: size})
	}
	return segments
}

func TestPlan_MergesTheSmallSegmentsAtTheEnd(t *testing.T) {
	tiny := slices.Repeat([]uint64{100}, mergeSegments)
	after := func(first uint64) []Item { return sized(append([]uint64{first}, tiny...)...) }
	for name, c := range map[string]struct {
		in         Input
		checkpoint uint64
		want       int
	}{
		"too few":                      {Input{Items: sized(tiny[1:]...)}, 1 << 30, 0},
		"enough":                       {Input{Items: sized(tiny...)}, 1 << 30, 16},
		"with a slightly larger one":   {Input{Items: after(500)}, 1 << 30, 17},
		"without a much larger one":    {Input{Items: after(600)}, 1 << 30, 16},
		"too large":                    {Input{Items: sized(slices.Repeat([]uint64{70 << 10}, 20)...)}, 1 << 30, 0},
		"the log lacks the first":      {Input{Items: after(100), MergeAfter: 101}, 1 << 30, 16},
		"during a checkpoint":          {Input{Items: sized(tiny...), Under: 116}, 1 << 30, 0},
		"a checkpoint is due":          {Input{Items: sized(tiny...), FinalizedAt: 101}, 1 << 30, 0},
		"a checkpoint would cost less": {Input{Items: sized(tiny...)}, 1600, 0},
	} {
		segments := c.in.Items
		c.in.Generation = 1
		c.in.Items = append(c.in.Items, Item{Kind: Checkpoint, Generation: 1, Index: 100, Of: 1, Bytes: c.checkpoint})
		assert.ElementsMatch(t, segments[len(segments)-c.want:], Plan(c.in).Merge, name)
	}
}

func TestPlan_RetiresOnlySegmentsThatAnotherOneIncludes(t *testing.T) {
	replaced := []Item{journal(1, 101, 110), journal(1, 111, 120)}
	kept := []Item{journal(1, 101, 120), journal(1, 115, 125), journal(2, 116, 118)}
	items := together(checkpoint(1, 100, 1, 0), replaced, kept)
	assert.Equal(t, replaced, Plan(Input{Generation: 1, Items: items}).Retire)
	segments, _ := Follow(items, 1, 100)
	assert.Equal(t, kept[:2], segments)
}

func TestPlan_KeepsTheSegmentsOfAnUnreadableMerge(t *testing.T) {
	damaged := []Item{journal(1, 101, 120)}
	items := together(checkpoint(1, 100, 1, 0), damaged, []Item{journal(1, 101, 110), journal(1, 111, 120)})
	plan := Plan(Input{Generation: 1, Items: items, Unreadable: damaged})
	assert.Empty(t, plan.Retire, "the only readable copies of these entries are deleted")
	assert.True(t, plan.Checkpoint)
}

func TestPlan_ATrickleWritesBytesInProportionToItsChanges(t *testing.T) {
	const size = 8 << 20
	for _, change := range []uint64{1 << 10, 20 << 10, 70 << 10} {
		in := Input{Generation: 1, Items: []Item{{Kind: Checkpoint, Generation: 1, Index: 100, Of: 1, Bytes: size}}}
		var changed, rewritten uint64
		for index := uint64(101); changed < size; index, changed = index+1, changed+change {
			in.Items = append(in.Items, Item{Kind: Journal, Generation: 1, From: index, To: index, Bytes: change})
			plan := Plan(in)
			require.False(t, plan.Checkpoint, "a checkpoint after %d bytes of changes", changed)
			require.Equal(t, index, plan.Journaled)
			in.Items = slices.DeleteFunc(in.Items, func(i Item) bool { return slices.Contains(plan.Retire, i) })
			if plan.Merge != nil {
				one := Item{Kind: Journal, Generation: 1, From: plan.Merge[0].From, To: index}
				for _, s := range plan.Merge {
					one.Bytes += s.Bytes
				}
				in.Items, rewritten = append(in.Items, one), rewritten+one.Bytes
			}
		}
		assert.LessOrEqual(t, rewritten, 4*changed, "changes of %d bytes", change)
	}
}
