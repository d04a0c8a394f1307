package durability

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func replicasOn(disks ...string) *messages.VolumeRow {
	row := &messages.VolumeRow{}
	for _, disk := range disks {
		row.Members = append(row.Members, &messages.VolumeMember{Disk: disk, Verified: true})
	}
	return row
}

func TestWorks_NeedsAHealthyDiskOnAReachableWorker(t *testing.T) {
	worker := func(state messages.WorkerState, disk messages.DiskState) *messages.WorkerRow {
		return &messages.WorkerRow{State: state, Disks: []*messages.DiskRow{{Id: "a.1", State: disk}}}
	}
	assert.True(t, Works("a.1", worker(messages.WorkerState_DEGRADED, messages.DiskState_DISK_HEALTHY)))
	assert.False(t, Works("a.1", worker(messages.WorkerState_UNREACHABLE, messages.DiskState_DISK_HEALTHY)))
	assert.False(t, Works("a.1", worker(messages.WorkerState_HEALTHY, messages.DiskState_DISK_FAILED)))
	assert.False(t, Works("a.1", nil))
}

func TestStaying_HasDisksThatAreDownButNotThoseThatLeave(t *testing.T) {
	for name, c := range map[string]struct {
		row   *messages.WorkerRow
		disks int
	}{
		"unreachable":    {&messages.WorkerRow{State: messages.WorkerState_UNREACHABLE}, 1},
		"decommissioned": {&messages.WorkerRow{State: messages.WorkerState_DECOMMISSIONED}, 0},
		"draining":       {&messages.WorkerRow{Draining: true}, 0},
	} {
		staying := Staying([]string{"a"}, []*messages.WorkerRow{c.row})
		assert.Equal(t, c.disks, staying.Count(Disk), name)
	}
}

func TestHolds_OnlyAMemberThatIsKnownToHaveAllCommittedRecords(t *testing.T) {
	type member = messages.VolumeMember
	const critical, important = model.TierCritical, model.TierImportant
	for name, c := range map[string]struct {
		tier    model.Tier
		scheme  model.Scheme
		members int
		member  *member
		want    bool
	}{
		"verified": {important, model.Replicated, 2, &member{Verified: true}, true},
		"verified, but damaged": {
			important, model.Replicated, 2, &member{Verified: true, Damaged: true}, false,
		},
		"verified, but absent":          {important, model.Replicated, 2, &member{Verified: true, Absent: true}, false},
		"fenced at the committed end":   {important, model.Replicated, 2, &member{Fenced: true, FencedEnd: 9}, true},
		"fenced before it":              {critical, model.Replicated, 2, &member{Fenced: true, FencedEnd: 8}, false},
		"unverified in tier 1":          {critical, model.Replicated, 2, &member{}, true},
		"unverified in tier 2":          {important, model.Replicated, 2, &member{}, false},
		"unverified, but a fragment":    {important, model.SchemeOf(2, 1), 3, &member{}, true},
		"unverified, but the only copy": {important, model.Replicated, 1, &member{}, true},
	} {
		row := &messages.VolumeRow{
			Tier: uint32(c.tier), Erasure: uint32(c.scheme), State: messages.VolumeState_SEALED, CommittedEnd: 9,
			Members: make([]*member, c.members),
		}
		assert.Equal(t, c.want, Holds(row, c.member), name)
	}
}

func TestOfVolume_CountsTheReplicasThatAreUpAtTheirListedLocations(t *testing.T) {
	locations := []*messages.NodeLocation{{Node: "a", Rack: "1"}, {Node: "b", Rack: "2"}, {Node: "c", Rack: "2"}}
	for name, c := range map[string]struct {
		down Down
		want Survival
	}{
		"all are up":     {Down{}, Survival{2, 2, 1, 0}},
		"a node is down": {Down{Nodes: []string{"a"}}, Survival{1, 1, 0, 0}},
		"a disk is down": {Down{Disks: []string{"b.1"}}, Survival{1, 1, 1, 0}},
	} {
		assert.Equal(t, c.want, OfVolume(replicasOn("a.1", "b.1", "c.1"), Listed(locations, c.down)), name)
	}
}

func TestOfFile_SurvivesAsMuchAsItsWeakestVolume(t *testing.T) {
	volumes := []*messages.VolumeRow{replicasOn("a", "b", "c"), replicasOn("a", "b")}
	assert.Equal(t, Survival{1, 1, 0, 0}, OfFile(volumes, Listed(nil, Down{})))
}

func TestWorkingVoter_IsInContactAndStoresTheEntries(t *testing.T) {
	assert.True(t, WorkingVoter(&messages.LogProgress{RecentlyActive: true}))
	assert.False(t, WorkingVoter(&messages.LogProgress{RecentlyActive: true, Behind: true}))
	assert.False(t, WorkingVoter(&messages.LogProgress{}))
}

func TestOfLog_CountsReachableVotersAndTheirSeparateDataDirectories(t *testing.T) {
	voters, nodes := [][]uint64{{1, 2, 3}}, []string{"a", "b", "c"}
	rows := []*messages.WorkerRow{{RaftId: 1, MetadataOnly: true}, {RaftId: 2}, {RaftId: 3}}
	assert.Equal(t, Survival{1, 1, 0, 0}, OfLog(voters, nodes, rows, nil))
	rows[1].MetadataOnly = true
	assert.Equal(t, Survival{model.MaxFragments, 1, 0, 0}, OfLog(voters, nodes, rows, nil))
	rows[1].State = messages.WorkerState_UNREACHABLE
	assert.Equal(t, Survival{}, OfLog(voters, nodes, rows, nil))
}
