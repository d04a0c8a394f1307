package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

const repairPiece = 256 << 10

// contend lets a repair and a compaction of records of one size share a limit. It returns the share of the compaction,
// and the number of refusals.
func (y *repairRig) contend(limit, record uint64, d time.Duration) (share float64, refusals int) {
	const repair, compaction, interval = 5, 6, 100 * time.Millisecond
	y.Status.Cluster.Settings.BackgroundBytesPerSecond = limit
	y.Status.Jobs = []*messages.JobRow{
		{Id: repair, Kind: messages.JobKind_REPAIR, State: messages.JobState_DONE}, // with a late copy
		{Id: compaction, Kind: messages.JobKind_COMPACTION, State: messages.JobState_RUNNING},
	}
	y.World.Run(time.Second)
	y.grants = nil
	for range d / interval { // a repeat of a waiting request is ignored, so each job has one at a time
		y.send("w-1", &messages.AskBandwidth{Header: &messages.Header{Request: 1}, Job: repair, Bytes: repairPiece})
		y.send("w-2", &messages.AskBandwidth{Header: &messages.Header{Request: 2}, Job: compaction, Bytes: record})
		y.World.Run(interval)
	}
	moved := map[uint64]float64{}
	for _, g := range y.grants {
		moved[g.bytes] += float64(g.bytes)
		if g.bytes == 0 {
			refusals++
		}
	}
	return moved[record] / (moved[repairPiece] + moved[record]), refusals
}

func TestRepair_CompactionLeavesMostOfALimitToARepair(t *testing.T) {
	share, refusals := newRepairRig(t, 3).contend(1<<20, 8<<20, 2*time.Minute)
	assert.InDelta(t, 0.25, share, 0.1)
	assert.LessOrEqual(t, refusals, 4, "after each refusal, the compactor asks for its next record immediately")
}

func TestRepair_CompactionGetsItsShareOfARaisedLimit(t *testing.T) {
	for _, record := range []uint64{1 << 20, 8 << 20} { // the low limit refuses the larger one
		y := newRepairRig(t, 3)
		y.contend(48<<10, record, 30*time.Second)
		share, _ := y.contend(1<<20, 1<<20, time.Minute)
		assert.InDelta(t, 0.25, share, 0.1, "after a record of %d bytes", record)
	}
}
