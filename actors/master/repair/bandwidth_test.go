package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestRepair_CompactionLeavesMostOfALimitToARepair(t *testing.T) {
	const repair, compaction, piece, record = 5, 6, 256 << 10, 8 << 20
	y := newRepairRig(t, 3)
	y.Status.Cluster.Settings.BackgroundBytesPerSecond = 1 << 20
	y.Status.Jobs = []*messages.JobRow{
		{Id: repair, Kind: messages.JobKind_REPAIR, State: messages.JobState_DONE}, // with a late copy
		{Id: compaction, Kind: messages.JobKind_COMPACTION, State: messages.JobState_RUNNING},
	}
	y.World.Run(time.Second)
	for range 1200 { // a repeat of a waiting request is ignored, so each job has one at a time
		y.send("w-1", &messages.AskBandwidth{Header: &messages.Header{Request: 1}, Job: repair, Bytes: piece})
		y.send("w-2", &messages.AskBandwidth{Header: &messages.Header{Request: 2}, Job: compaction, Bytes: record})
		y.World.Run(100 * time.Millisecond)
	}
	moved := map[uint64]float64{}
	for _, g := range y.grants {
		moved[g.bytes] += float64(g.bytes)
	}
	assert.InDelta(t, 0.75, moved[piece]/(moved[piece]+moved[record]), 0.1)
}
