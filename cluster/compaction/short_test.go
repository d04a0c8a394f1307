package compaction_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/compaction"
	"tiercel/cluster/durability"
	"tiercel/messages"
)

// withFollower returns a sealed tier 2 volume with a verified copy on a, and a member on b.
func withFollower(a messages.WorkerState, b *messages.VolumeMember) (*compaction.Space, *messages.VolumeRow) {
	row, s := volume(1, sealed, 1000, 900), &compaction.Space{}
	b.Disk = "b"
	row.Tier, row.Members = 2, []*messages.VolumeMember{{Disk: "a", Verified: true}, b}
	ids, disks := messages.DisksOf([]string{"a", "b"}, []*messages.WorkerRow{{State: a}, {}})
	s.SetDisks(&messages.ClusterRow{}, ids, disks)
	return s, row
}

func TestNeedsSalvage_WhenOnlyAShortReplicaRemains(t *testing.T) {
	for member, want := range map[*messages.VolumeMember]bool{
		{}: true, {Fenced: true, FencedEnd: 999}: true, {Fenced: true, FencedEnd: 1000}: false, {Job: 7}: false,
	} {
		s, row := withFollower(messages.WorkerState_UNREACHABLE, member)
		assert.Equal(t, want, s.NeedsSalvage(row), member)
		assert.False(t, compaction.NewStabilityRule(s).IsStable(row), member)
		s, row = withFollower(messages.WorkerState_HEALTHY, member)
		assert.False(t, s.NeedsSalvage(row), member)
		assert.Equal(t, (want && member.Fenced) || member.Job != 0, s.NeedsSalvage(damage(row, 1)), member)
	}
}

func TestKeeps_CountsAFollowerThatMissedTheSeal(t *testing.T) {
	s, row := withFollower(messages.WorkerState_HEALTHY, &messages.VolumeMember{})
	assert.Equal(t, durability.Survival{1, 1, 0, 0}, s.Keeps(row))
}

func TestKeeps_AConversionAwaitsOnlyAPossibleRepair(t *testing.T) {
	s, row := withFollower(messages.WorkerState_HEALTHY, &messages.VolumeMember{Verified: true})
	row.ConvertBytes = map[uint32]int64{1: 1}
	failed := &messages.WorkerRow{Disks: []*messages.DiskRow{{Id: "a", State: messages.DiskState_DISK_MISSING}}}
	for a, want := range map[*messages.WorkerRow]int{{State: messages.WorkerState_UNREACHABLE}: 1, failed: 0} {
		s.SetDisks(&messages.ClusterRow{ReplicationFactor: 2}, []string{"a", "b"}, []*messages.WorkerRow{a, {}})
		assert.EqualValues(t, want, s.Keeps(row).Message().Hosts)
	}
}

func TestKeeps_AConversionAwaitsTheSpreadOfItsVolume(t *testing.T) {
	s, row := withFollower(messages.WorkerState_HEALTHY, &messages.VolumeMember{Verified: true})
	s.SetDisks(&messages.ClusterRow{ReplicationFactor: 2}, []string{"a", "b", "c"},
		[]*messages.WorkerRow{{Rack: "r1"}, {Rack: "r1"}, {Rack: "r2"}})
	assert.Zero(t, s.Keeps(row).Message().Racks)
	row.ConvertBytes = map[uint32]int64{1: 1}
	assert.EqualValues(t, 1, s.Keeps(row).Message().Racks, "repair may move a copy to the other rack at any time")
}

func TestNeedsSalvage_WhenThePrimaryFailedBeforeItsFollowerCaughtUp(t *testing.T) {
	for member, want := range map[*messages.VolumeMember]bool{
		{Fenced: true, FencedEnd: 999}: true, {Fenced: true, FencedEnd: 1000}: false, {}: false, {Job: 7}: false,
	} {
		for _, primary := range []messages.WorkerState{messages.WorkerState_UNREACHABLE, messages.WorkerState_HEALTHY} {
			s, row := withFollower(primary, member)
			row.Members[0].Verified = false // it missed the seal
			assert.Equal(t, want && primary != messages.WorkerState_HEALTHY, s.NeedsSalvage(row), member)
		}
	}
}
