package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

func TestMerges_ARecordIsMergedAtMostTwice(t *testing.T) {
	settings := &messages.Settings{CompactDeadShare: 0.5, MergeBelowBytes: 100}
	type move struct {
		from, to, sourceBytes uint64
		merge                 bool
	}
	merge := func(from, to uint64) move { return move{from, to, 50, true} }
	compact := func(from, to, sourceBytes uint64) move { return move{from, to, sourceBytes, false} }
	for _, c := range []struct {
		what    string
		moves   []move // the last ones fill volume 9
		live    int64  // of its 50 bytes
		retired bool
	}{
		{"never merged", nil, 50, true},
		{"merged once, from many volumes", []move{merge(1, 9), merge(2, 9), merge(3, 9)}, 50, true},
		{"merged twice", []move{merge(1, 2), merge(2, 9)}, 50, false},
		{"only some records were merged twice", []move{merge(1, 2), merge(2, 9), merge(3, 9)}, 50, false},
		{"dead space is still freed", []move{merge(1, 2), merge(2, 9)}, 10, true},
		{"compaction does not count", []move{merge(1, 2), compact(2, 9, 50)}, 50, true},
		{"compaction keeps the count", []move{merge(1, 2), compact(2, 3, 50), merge(3, 9)}, 50, false},
		{"a large volume resets the count", []move{merge(1, 2), merge(2, 3), compact(3, 9, 100)}, 50, true},
	} {
		var merges compaction.Merges
		for _, m := range c.moves {
			merges.Retiring(compaction.Choice{Volume: m.from, Merge: m.merge})
			merges.Moving(volume(m.from, retiring, m.sourceBytes, 1), m.to, settings)
			merges.Dropped(m.from)
		}
		rows := []*messages.VolumeRow{volume(9, sealed, 50, c.live), volume(10, sealed, 60, 60), volume(11, open, 0, 0)}
		choices := compaction.Plan(rows, settings, roomy, merges)
		assert.Equal(t, c.retired, len(choices) > 0, c.what)
		for _, choice := range choices {
			assert.Equal(t, c.live == 50, choice.Merge, c.what)
		}
	}
}

func TestSurplus_VolumesThatWereMergedTwiceDisplaceNoOthers(t *testing.T) {
	s := compaction.Space{Settings: &messages.Settings{MergeBelowBytes: 100}}
	merge := func(from, to uint64) {
		s.Merges.Retiring(compaction.Choice{Volume: from, Merge: true})
		s.Merges.Moving(volume(from, retiring, 50, 50), to, s.Settings)
	}
	merge(1, 2)
	for id := range uint64(compaction.Candidates) {
		merge(2, 10+id)
		s.Rows = append(s.Rows, volume(10+id, sealed, 50, 45))
	}
	s.Rows = append(s.Rows, volume(1000, sealed, 50, 50))
	assert.Empty(t, s.Surplus(s.Rows))
}
