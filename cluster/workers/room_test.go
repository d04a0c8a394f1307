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
		Disks:   []string{"a", "b", "c"}, Space: map[string]*placement.Space{"a": full(40), "b": full(30)},
	}
	assert.Equal(t, "up to disk.read_only_used_share (0.5)", v.FullUpTo())
	v.Space["c"] = full(60)
	assert.Equal(t, "up to disk.read_only_used_share (0.5) or up to the reserve", v.FullUpTo())
	view := &messages.DiskView{Report: v.Space["a"].Report}
	assert.InDelta(t, 0.5, placement.DiskOf("a", &messages.WorkerRow{}, view, v.Cluster).ReadOnlyShare, 0,
		"explain says the same")
}

func TestCapacity_FreeBytesAreWhatEveryTierMayWrite(t *testing.T) {
	for name, c := range map[string]struct{ used, free, critical uint64 }{
		"empty":                {0, 8100, 9000},
		"too full for tier 3":  {8200, 0, 800},
		"beyond the watermark": {9200, 0, 0},
	} {
		report := &messages.CapacityReport{
			TotalBytes: 10_000, UsedBytes: c.used, FreeBytes: 10_000 - c.used, WritableBytes: 9700 - c.used,
			FileSystem: "shared", FileSystemTotalBytes: 10_000, FileSystemWritableBytes: 9700 - c.used,
		}
		v := &workers.View{
			Cluster: &messages.ClusterRow{Settings: &messages.Settings{FullUsedShare: 0.9}},
			Disks:   []string{"a", "b"}, DiskRows: []*messages.WorkerRow{{}, {}},
			Space: map[string]*placement.Space{"a": {Report: report}, "b": {Report: report}},
		}
		sum := v.Capacity()[0]
		assert.InDelta(t, c.free, sum.FreeBytes, 2, name)
		assert.InDelta(t, c.critical, sum.WritableBytes, 2, name)
	}
}

func TestFree_IsUnknownWhileAllDisksFail(t *testing.T) {
	for failing, want := range map[string]bool{"": true, "the disk does not answer": false} {
		v := &workers.View{
			Disks: []string{"a"}, DiskRows: []*messages.WorkerRow{{}},
			Space: map[string]*placement.Space{"a": {Report: &messages.CapacityReport{Failing: failing}}},
		}
		_, known := v.Free()
		assert.Equal(t, want, known, failing)
	}
}
