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
