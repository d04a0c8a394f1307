package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

func TestHonored_DownloadsHoldVolumesWithinTheirTenantsAllowance(t *testing.T) {
	pin := func(tenant string, volume uint64) *messages.ReaderPin {
		return &messages.ReaderPin{
			Kind: messages.PinKind_PIN_DOWNLOAD, Tenant: tenant, Bytes: 10, Volumes: []uint64{volume},
		}
	}
	pins := []*messages.ReaderPin{pin("a", 9), pin("a", 1), pin("a", 1), pin("a", 2), pin("a", 3), pin("a", 4)}
	req := &messages.ListPins{Volumes: []uint64{1, 2, 3, 4}, VolumeBytes: []uint64{50, 50, 50, 50}}
	held := func() (volumes []uint64) {
		honored, tenants := compaction.Honored(append(pins, pin("b", 4)), req)
		assert.Contains(t, tenants, "a")
		for _, p := range honored {
			volumes = append(volumes, p.Volumes...)
		}
		return volumes
	}
	assert.Equal(t, []uint64{1, 2, 3, 4}, held())
	req.AllowanceBytes = map[string]int64{"a": 20}
	assert.Equal(t, []uint64{1, 2, 4}, held(), "live content and a second reader cost nothing")
	req.Short = true
	assert.Equal(t, []uint64{1, 4}, held())
	pins[4].Kind = messages.PinKind_PIN_LINK
	assert.Equal(t, []uint64{1, 3, 4}, held(), "a link needs no allowance")
}

func TestHolds_NoEmptyVolumeThatWasDroppedBeforeTheRestore(t *testing.T) {
	restored := &messages.BackupPin{Id: 10, Snapshot: 11, VolumesBelow: 5}
	row := &messages.VolumeRow{Id: 1, EmptiedAt: 9, Members: []*messages.VolumeMember{{Damaged: true}, {}}}
	assert.True(t, compaction.Holds(restored, row), "a later backup may refer to the second member")
	row.Members[1].Damaged = true
	assert.False(t, compaction.Holds(restored, row))
	row.EmptiedAt = 12
	assert.True(t, compaction.Holds(restored, row))
}

func TestHolds_OnlyVolumesThatTheBackupMayReferTo(t *testing.T) {
	type pin = messages.BackupPin
	type row = messages.VolumeRow
	damaged := []*messages.VolumeMember{{Damaged: true}}
	for name, c := range map[string]struct {
		pin  *pin
		row  *row
		want bool
	}{
		"it is older than the snapshot":  {&pin{Id: 10, Snapshot: 11}, &row{CreatedAt: 11, LiveBytes: 1}, true},
		"it is newer than the snapshot":  {&pin{Id: 10, Snapshot: 11}, &row{CreatedAt: 12, LiveBytes: 1}, false},
		"the snapshot is not taken yet":  {&pin{Id: 10}, &row{CreatedAt: 12, LiveBytes: 1}, true},
		"files were evicted since":       {&pin{Id: 10, Snapshot: 11}, &row{LiveBytes: 1, EvictedAt: 12}, false},
		"restored, and without a member": {&pin{Id: 10, Snapshot: 11, VolumesBelow: 5}, &row{Id: 1}, true},
		"damaged, but found after the restore": {
			&pin{Id: 10, Snapshot: 11, VolumesBelow: 5}, &row{Id: 1, CreatedAt: 12, Members: damaged}, true,
		},
	} {
		assert.Equal(t, c.want, compaction.Holds(c.pin, c.row), name)
	}
}

func TestOpenAtBackup_OnlyAnOpenVolumeThatIsOlderThanASnapshot(t *testing.T) {
	pins := []*messages.BackupPin{{Id: 10, Snapshot: 11}}
	const open, sealed = messages.VolumeState_OPEN, messages.VolumeState_SEALED
	assert.True(t, compaction.OpenAtBackup(pins, &messages.VolumeRow{State: open, CreatedAt: 11}))
	assert.False(t, compaction.OpenAtBackup(pins, &messages.VolumeRow{State: open, CreatedAt: 12}))
	assert.False(t, compaction.OpenAtBackup(pins, &messages.VolumeRow{State: sealed, CreatedAt: 11}))
}

func TestEmptied_OnlyAVolumeThatCanGetNoNewData(t *testing.T) {
	assert.True(t, compaction.Emptied(&messages.VolumeRow{State: messages.VolumeState_RETIRING}))
	assert.False(t, compaction.Emptied(&messages.VolumeRow{State: messages.VolumeState_SEALED}))
}

func TestHonored_OmitsAPinThatHoldsNoVolumeOfTheRequest(t *testing.T) {
	pins := []*messages.ReaderPin{{Kind: messages.PinKind_PIN_DOWNLOAD, Tenant: "a", Volumes: []uint64{9}}}
	honored, tenants := compaction.Honored(pins, &messages.ListPins{Volumes: []uint64{1}})
	assert.Empty(t, honored)
	assert.Empty(t, tenants)
}
