package workers_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/placement"
	"tiercel/cluster/warning"
	"tiercel/cluster/workers"
	"tiercel/messages"
)

func TestCapacity_DoesNotCallADrainedDiskFull(t *testing.T) {
	v := workers.NewView()
	v.SetWorkers([]string{"a"}, []*messages.WorkerRow{{MetadataOnly: true, Disks: []*messages.DiskRow{
		{Id: "a.1"}, {Id: "a.2", Draining: true},
	}}})
	v.Space["a.1"] = &placement.Space{Report: &messages.CapacityReport{TotalBytes: 1 << 30}}
	v.Space["a.2"] = &placement.Space{Report: &messages.CapacityReport{TotalBytes: 1 << 30, FreeBytes: 1 << 30}}
	assert.Equal(t, []string{"a.1"}, v.Capacity()[0].FullDisks)
}

func TestCapacity_SumsContentDisksAndKeepsTheWarningsOfDataDirectories(t *testing.T) {
	v, now := workers.NewView(), time.Unix(1000, 0)
	v.Cluster = &messages.ClusterRow{Settings: &messages.Settings{ScrubPeriodSeconds: 60, ScrubBytesPerSecond: 1}}
	v.SetWorkers([]string{"a"}, []*messages.WorkerRow{{MetadataOnly: true, Disks: []*messages.DiskRow{
		{Id: "a.1"}, {Id: "a.2"}, {Id: "a.3", State: messages.DiskState_DISK_MISSING},
		{Id: "a.4", State: messages.DiskState_DISK_REPLACED},
	}}})
	for _, r := range []*messages.CapacityReport{
		{Disk: "a", MetadataOnly: true, TotalBytes: 5000, Warnings: warning.KeyMissing.Each("no key")},
		{Disk: "a.1", TotalBytes: 100, WritableBytes: 50, AcceptsWrites: true, OldestCheckSeconds: 61},
		{Disk: "a.2", TotalBytes: 200, WritableBytes: 50, AcceptsWrites: true, OldestCheckSeconds: 60},
		{Disk: "a.3", Missing: true, Failing: "not mounted"},
		{Disk: "a.4", Missing: true, Failing: "not mounted"},
	} {
		v.Space[r.Disk] = &placement.Space{Report: r, At: now}
	}
	v.Cluster.Settings.WarnUsedShare, v.Space["a"].Report.Path = 0.8, "/data"
	sums := v.Capacity()
	require.Len(t, sums, 2)
	assert.EqualValues(t, 300, sums[0].TotalBytes+sums[1].TotalBytes)
	assert.EqualValues(t, 61, sums[0].OldestCheckSeconds)
	assert.Empty(t, sums[0].FullDisks)
	assert.Contains(t, sums[0].BeyondWarning, "a (its data directory, /data)")
	assert.Equal(t, []string{"a: no key"}, warning.Texts(sums[0].Warnings))
	assert.Equal(t, []string{"a.3 (missing: not mounted)"}, sums[1].FailingDisks)
	assert.Contains(t, v.ScrubWarnings(now)[0].Text, "the disk of a.1 has")
}
