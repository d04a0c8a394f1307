package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

func atDepth(row *messages.VolumeRow, depth uint32) *messages.VolumeRow {
	row.Merges = depth
	return row
}

func TestPlan_TheDepthLimitsMerges(t *testing.T) {
	settings := &messages.Settings{CompactDeadShare: 0.5, MergeBelowBytes: 1600}
	for _, c := range []struct {
		what                 string
		volumes, bytes, live uint64
		depth, openDepth     uint32
		retired              bool
	}{
		{"never merged", 2, 500, 500, 0, 0, true},
		{"merged once", 2, 500, 500, 1, 0, true},
		{"merged twice", 40, 500, 500, 2, 3, false},
		{"some tiny ones", 31, 50, 50, 2, 2, false},
		{"many tiny ones", 32, 50, 50, 2, 0, true},
		{"the rest of many", 2, 50, 50, 2, 3, true},
		{"merged three times", 32, 50, 50, 3, 0, true},
		{"merged four times", 40, 50, 50, 4, 5, false},
		{"dead space is still freed", 1, 50, 10, 4, 0, true},
	} {
		rows := []*messages.VolumeRow{atDepth(volume(1, open, 0, 0), c.openDepth)}
		for id := range c.volumes {
			rows = append(rows, atDepth(volume(2+id, sealed, c.bytes, int64(c.live)), c.depth))
		}
		choices := compaction.Plan(rows, settings, roomy)
		assert.Equal(t, c.retired, len(choices) > 0, c.what)
		for _, choice := range choices {
			assert.Equal(t, c.live == c.bytes, choice.Merge, c.what)
		}
	}
}

func TestSurplus_VolumesThatWereMergedTwiceDisplaceNoOthers(t *testing.T) {
	for _, below := range []uint64{100, 1600} {
		s := compaction.Space{Settings: &messages.Settings{MergeBelowBytes: below}}
		for id := range uint64(compaction.Candidates) {
			s.Rows = append(s.Rows, atDepth(volume(10+id, sealed, 50, 45), 2))
		}
		s.Rows = append(s.Rows, volume(1000, sealed, 50, 50))
		assert.Empty(t, s.Surplus(s.Rows))
	}
}
