package workers_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

func TestView_SaysUpToWhatTheDisksAreFull(t *testing.T) {
	full := func(free uint64) *placement.Space {
		return &placement.Space{Report: &messages.CapacityReport{TotalBytes: 100, FreeBytes: free}}
	}
	v := &workers.View{
		Cluster: &messages.ClusterRow{Settings: &messages.Settings{ReadOnlyUsedShare: 0.5}},
		Nodes:   []string{"a", "b", "c"}, Space: map[string]*placement.Space{"a": full(40), "b": full(30)},
	}
	assert.Equal(t, "up to disk.read_only_used_share (0.5)", v.FullUpTo())
	v.Space["c"] = full(60)
	assert.Equal(t, "up to disk.read_only_used_share (0.5) or up to the reserve", v.FullUpTo())
	view := &messages.WorkerView{Report: v.Space["a"].Report}
	assert.InDelta(t, 0.5, placement.WorkerOf("a", &messages.WorkerRow{}, view, v.Cluster).ReadOnlyShare, 0,
		"explain says the same")
}
