package placement_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// diskWith returns a disk of 10,000 bytes with a reserve of 300, of which volumes and other programs use some.
func diskWith(volumes, others uint64) *messages.CapacityReport {
	free := 10_000 - volumes - others
	return &messages.CapacityReport{
		TotalBytes: 10_000, UsedBytes: volumes, FreeBytes: free, WritableBytes: free - min(free, 300),
	}
}

func TestRoom_TheLessValuableTierStopsFirst(t *testing.T) {
	for name, c := range map[string]struct {
		disk  *messages.CapacityReport
		share float64
		want  [3]int64
	}{
		"empty":                     {diskWith(0, 0), 0.9, [3]int64{9000, 8550, 8100}},
		"too full for tier 3":       {diskWith(8200, 0), 0.9, [3]int64{800, 350, -100}},
		"beyond the watermark":      {diskWith(9200, 0), 0.9, [3]int64{-200, -650, -1100}},
		"without a watermark":       {diskWith(9200, 0), 0, [3]int64{500, 15, -470}},
		"mostly used by other data": {diskWith(0, 8800), 0.9, [3]int64{200, 190, 180}},
	} {
		for i, tier := range model.Tiers {
			assert.InDelta(t, c.want[i], placement.Room(c.disk, c.share, tier), 2, "%s, tier %d", name, tier)
		}
	}
}

func TestCompactionRoom_IsLeftWhileAnyByteIs(t *testing.T) {
	assert.EqualValues(t, 650, placement.CompactionRoom(diskWith(9200, 0)))
	assert.EqualValues(t, 50, placement.CompactionRoom(diskWith(9900, 0)))
}

func TestShortfall_BeginsBeforeTier3IsRejectedAndCountsWhatIsBeingFreed(t *testing.T) {
	assert.Zero(t, placement.Shortfall(diskWith(7400, 0), 0.9, 0))
	assert.InDelta(t, 524+450, placement.Shortfall(diskWith(8000, 0), 0.9, 0), 2)
	assert.Zero(t, placement.Shortfall(diskWith(8000, 0), 0.9, 600))
	assert.Zero(t, placement.Shortfall(nil, 0.9, 0), "the worker has not reported")
}
