package disk

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/vfs"
)

var readOnly = vfs.FaultRule{Op: vfs.FaultMutate, Err: syscall.EROFS}

func TestIdleDisk_FindsItsFaultAndDoesNotFlap(t *testing.T) {
	for name, tc := range map[string]struct {
		rule                vfs.FaultRule
		failing, unreadable bool
	}{
		"all calls fail":  {vfs.FaultRule{}, true, true},
		"reads fail":      {vfs.FaultRule{Op: vfs.FaultRead}, true, true},
		"writes fail":     {vfs.FaultRule{Op: vfs.FaultWrite}, true, false},
		"syncs fail":      {vfs.FaultRule{Op: vfs.FaultSync}, true, false},
		"some calls fail": {vfs.FaultRule{Share: 0.15}, true, false},
		"read-only":       {readOnly, true, false},
		"full":            {vfs.FaultRule{Op: vfs.FaultWrite, NoSpace: true}, false, false},
		"two errors":      {vfs.FaultRule{Op: vfs.FaultSync, Times: 2}, false, false},
		"one bad block":   {vfs.FaultRule{Op: vfs.FaultRead, Match: "disk.yaml"}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDisksRig(t)
			r.fill(1, 1, 1)
			r.world.Run(20 * time.Second)
			r.a.Fail(tc.rule)
			r.world.Run(3 * time.Second)
			for _, c := range r.reportsOfA(time.Minute) {
				require.Equal(t, tc.failing, c.Failing != "", c.Failing)
				require.Equal(t, !tc.failing, c.AcceptsWrites)
			}
			assert.Equal(t, tc.unreadable, r.after(time.Second).Unreadable)
			r.a.Recover()
			assert.True(t, r.after(failingRest+2*time.Second).AcceptsWrites)
		})
	}
}

func TestHungDisk_KeepsReportingAndAnswersANewMaster(t *testing.T) {
	r := newDisksRig(t)
	r.fill(1, 3, 1)
	r.a.Hang(time.Minute)
	r.term++
	reply := ask[*messages.ReportVolumesReply](r.rig, pathA, &messages.ReportVolumes{Header: r.header()})
	assert.Len(t, reply.Volumes, 1)
	assert.NotEmpty(t, reply.Capacity.Failing)
	assert.Equal(t, "unavailable", r.fenceOn(diskA).Error.GetCode())
	reports := r.reportsOfA(20 * time.Second)
	require.GreaterOrEqual(t, len(reports), 20)
	assert.True(t, reports[5].Unreadable)
	assert.True(t, r.after(time.Minute).AcceptsWrites)
}

func TestUnmountedDisk_IsMissingAndDoesNotHaltTheNode(t *testing.T) {
	r := newDisksRig(t)
	r.fill(1, 1, 1)
	r.node.Unmount("/" + diskA)
	assert.True(t, r.after(2*time.Second).Missing)
}

func TestReadOnlyDisk_GivesUnsyncedRecordsToANewMasterAndKeepsItsFence(t *testing.T) {
	r := newDisksRig(t)
	last := r.fill(1, 3, 2)
	r.a.Fail(readOnly)
	r.term++
	assert.Equal(t, "unavailable", r.fenceOn(diskA).Error.GetCode())
	r.node.Crash(false)
	r.node.Restart()
	require.NotEmpty(t, r.after(2*time.Second).Failing)
	assert.Nil(t, ask[*messages.SettleVolumeReply](r.rig, messages.DiskPath(diskB), r.copyFromA(last)).Error)
	r.term--
	assert.Equal(t, "stale_epoch", r.fenceOn(diskA).Error.GetCode())
}

func TestScrub_TellsBadBlocksFromAFailedDisk(t *testing.T) {
	for name, tc := range map[string]struct {
		rule    vfs.FaultRule
		damaged uint64
		failing bool
	}{
		"one transient error":         {vfs.FaultRule{Match: "*.vol", Times: 1}, 0, false},
		"four copies have bad blocks": {vfs.FaultRule{Match: "[1-4].vol"}, 4, false},
		"all copies have bad blocks":  {vfs.FaultRule{Match: "*.vol"}, 10, true},
		"an outage damages no copy":   {vfs.FaultRule{}, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDisksRig(t)
			for id := range uint64(12) {
				r.fill(1+id, 1, 1)
			}
			tc.rule.Op = vfs.FaultRead
			r.a.Fail(tc.rule)
			r.send(pathA, &messages.ScrubCopies{Header: r.header(), Job: 1})
			c := r.after(5 * time.Second)
			assert.Equal(t, tc.damaged, c.DamagedVolumes)
			assert.Equal(t, tc.failing, c.Failing != "")
		})
	}
}

func TestIdleDisk_FindsFaultsSoonerThanALongHeartbeat(t *testing.T) {
	r := newDisksRig(t)
	r.fill(1, 1, 1)
	r.heartbeat = 30 * time.Second
	r.restart()
	r.world.Run(time.Minute)
	require.NoError(t, r.a.FS().Remove("volumes/t1/1.vol"))
	assert.EqualValues(t, 1, r.after(probeEvery+2*time.Second).DamagedVolumes)
	r.a.Fail(readOnly)
	assert.NotEmpty(t, r.after(probeEvery+time.Second).Failing)
}
