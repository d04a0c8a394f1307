package coordinator

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

func TestCoordinator_AnUploadThatFitsNowhereIsRefusedWhenItIsAnnounced(t *testing.T) {
	c := &Coordinator{View: &workers.View{Nodes: []string{"a", "b"}, Rows: []*messages.WorkerRow{{}, {}},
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
	c.Rows[1].State = messages.WorkerState_UNREACHABLE
	assert.Equal(t, "cluster_full", announce(41))
}
