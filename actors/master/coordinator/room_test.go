package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

func TestCoordinator_AnUploadThatFitsNowhereIsRefusedWhenItIsAnnounced(t *testing.T) {
	c := &Coordinator{View: &workers.View{Disks: []string{"a", "b"}, DiskRows: []*messages.WorkerRow{{}, {}},
		Space: map[string]*placement.Space{
			"a": {Report: &messages.CapacityReport{TotalBytes: 100, WritableBytes: 40}},
		}}}
	announce := func(bytes uint64) string {
		return c.room(nil, 1, &messages.BeginItem{Item: 7, WriteBytes: bytes, ReserveOnly: true}, nil).Error.GetCode()
	}
	assert.Empty(t, announce(1000), "b has not said what it has")
	c.Space["b"] = &placement.Space{Report: &messages.CapacityReport{TotalBytes: 100, WritableBytes: 30}}
	assert.Empty(t, announce(70))
	assert.Equal(t, "cluster_full", announce(71))
	c.DiskRows[1].State = messages.WorkerState_UNREACHABLE
	assert.Equal(t, "cluster_full", announce(41))
}

func TestCoordinator_SmallWritesThatFitDoNotKeepALargeOneWaiting(t *testing.T) {
	c, now := New(Config{}), time.Unix(1000, 0)
	large, small := &messages.BeginItem{Tier: 1, Bytes: 8 << 20}, &messages.BeginItem{Tier: 1, Bytes: 4096}
	assert.True(t, c.spaceMayBeFreed(large, now), "the compactor may not have noticed yet")
	c.noteRoomFor(small)
	assert.False(t, c.spaceMayBeFreed(large, now.Add(reportLag)))
	c.noteRoomFor(large)
	assert.True(t, c.spaceMayBeFreed(large, now.Add(2*reportLag)), "the disk has filled again")
	c.onSpace(&messages.SpaceReport{Reclaiming: true})
	c.onSpace(&messages.SpaceReport{})
	assert.True(t, c.spaceMayBeFreed(large, now.Add(4*reportLag)), "space was freed since the last rejection")
}
