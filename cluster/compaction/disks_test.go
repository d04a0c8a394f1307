package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

// onFullDisk returns a space whose volumes are on one full disk.
func onFullDisk(state messages.DiskState, unreadable bool, rows ...*messages.VolumeRow) *compaction.Space {
	for _, row := range rows {
		row.Members[0].Disk = "n.a"
	}
	report := &messages.CapacityReport{TotalBytes: 1 << 30, UsedBytes: 1 << 30, Unreadable: unreadable}
	s := &compaction.Space{
		Rows: rows, Settings: &messages.Settings{FullUsedShare: 0.9, CompactDeadShare: 0.3},
		Disks: map[string]*messages.DiskView{"n.a": {Reached: true, Report: report}},
	}
	ids, disks := messages.DisksOf([]string{"n"},
		[]*messages.WorkerRow{{MetadataOnly: true, Disks: []*messages.DiskRow{{Id: "n.a", State: state}}}})
	s.SetDisks(&messages.ClusterRow{}, ids, disks)
	return s
}

func TestSpace_ABrokenDiskCausesNoEvictionAndNoWaiting(t *testing.T) {
	for _, c := range []struct {
		state                    messages.DiskState
		unreadable, evicts, read bool
	}{
		{messages.DiskState_DISK_HEALTHY, false, true, true},
		{messages.DiskState_DISK_FAILED, false, false, true},
		{messages.DiskState_DISK_FAILED, true, false, false},
		{messages.DiskState_DISK_MISSING, false, false, false},
	} {
		s := onFullDisk(c.state, c.unreadable, volume(1, retiring, 1000, 100))
		assert.Equal(t, c.evicts, len(s.Needs([]string{"n.a"})) > 0, "%+v", c)
		assert.Equal(t, c.read, len(s.Movable()) > 0, "%+v", c)
	}
}

func TestRetirements_SalvageDoesNotWaitForUnreadableFiles(t *testing.T) {
	rows := []*messages.VolumeRow{volume(1, open, 0, 0), bad(2, 100, "!")}
	for id := range uint64(compaction.MaxSalvagePerRound) {
		row := bad(10+id, 100, "!")
		row.State, rows = retiring, append(rows, row)
	}
	s := onFullDisk(messages.DiskState_DISK_HEALTHY, false, rows...)
	assert.Len(t, s.Retirements(s.Movable()), 1)
	s = onFullDisk(messages.DiskState_DISK_FAILED, true, rows...)
	assert.Len(t, s.Retirements(s.Movable()), 1)
}

func TestKeeps_AConversionCountsAMemberThatRepairMayReplace(t *testing.T) {
	s := &compaction.Space{}
	s.SetDisks(&messages.ClusterRow{ReplicationFactor: 2}, []string{"a", "b"}, []*messages.WorkerRow{
		{State: messages.WorkerState_HEALTHY, Rack: "x", Disks: []*messages.DiskRow{{Id: "a"}}},
		{State: messages.WorkerState_UNREACHABLE, Rack: "y", Disks: []*messages.DiskRow{{Id: "b"}}},
	})
	row := &messages.VolumeRow{
		Tier: 2, Members: []*messages.VolumeMember{{Disk: "a", Verified: true}, {Disk: "b", Verified: true}},
	}
	assert.Zero(t, s.Keeps(row).Message().Racks)
	row.ConvertBytes = map[uint32]int64{2<<8 | 3: 1}
	assert.EqualValues(t, 1, s.Keeps(row).Message().Racks)
}
