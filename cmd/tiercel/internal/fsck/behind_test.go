package fsck

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
	"tiercel/store/wal"
)

func TestCatchesUp_OnlyIfTheCopyHasLostNothingAndOthersHaveTheRest(t *testing.T) {
	type member = messages.VolumeMember
	const open, sealed = messages.VolumeState_OPEN, messages.VolumeState_SEALED
	added, whole := &member{Job: 7}, &member{Verified: true}
	short, partial := volume.State{End: 500}, volume.State{End: 500, Partial: true}
	for _, tc := range []struct {
		name       string
		tier       uint32
		state      messages.VolumeState
		other, own *member // the other one is the primary
		copy       volume.State
		want       bool
	}{
		{"a new copy is being received", 1, sealed, whole, added, partial, true},
		{"a new copy has no file yet", 1, sealed, whole, added, volume.State{}, true},
		{"a lost copy is being received again", 1, sealed, whole, &member{Damaged: true}, partial, true},
		{"a follower of tier 2 lags", 2, open, whole, &member{Verified: true}, short, true},
		{"a follower of tier 2 missed the seal", 2, sealed, whole, &member{}, short, true},
		{"a copy of tier 1 lacks only uncommitted records", 1, sealed, whole, &member{}, volume.State{End: 900}, true},

		{"a follower of tier 2 has no file", 2, open, whole, &member{}, volume.State{}, false},
		{"a verified copy is short", 2, sealed, whole, &member{Verified: true}, short, false},
		{"a verified copy has no file", 2, sealed, whole, &member{Verified: true}, volume.State{}, false},
		{"an open copy of tier 1 lacks acknowledged writes", 1, open, whole, &member{Verified: true}, short, false},
		{"a sealed copy of tier 1 lacks acknowledged writes", 1, sealed, whole, &member{}, short, false},
		{"a copy is shorter than at its fence", 2, sealed, whole, &member{Fenced: true, FencedEnd: 600}, short, false},
		{"the catalog lists the copy as damaged", 2, sealed, whole, &member{Damaged: true}, short, false},
		{"the file is damaged", 1, sealed, whole, added, volume.State{End: 500, Partial: true, Damage: "x"}, false},
		{"the only source is damaged", 1, sealed, &member{Damaged: true}, added, partial, false},
		{"the only source is incomplete, too", 1, sealed, &member{Job: 8}, added, partial, false},
	} {
		tc.own.Disk = "own"
		row := &messages.VolumeRow{
			Tier: tc.tier, State: tc.state, CommittedEnd: 900, SealedEnd: 1000, Members: []*member{tc.other, tc.own},
		}
		assert.Equal(t, tc.want, catchesUp(row, "own", tc.copy), tc.name)
	}
}

func TestCatchesUp_NotIfAPrimaryIsShortOrTooFewFragmentsRemain(t *testing.T) {
	row := &messages.VolumeRow{Tier: 2, State: messages.VolumeState_SEALED, CommittedEnd: 900, SealedEnd: 900,
		Members: []*messages.VolumeMember{{Disk: "a"}, {Disk: "b", Verified: true, Fragment: 1}}}
	assert.False(t, catchesUp(row, "a", volume.State{End: 500}))

	row.Erasure = uint32(model.SchemeOf(2, 1))
	row.Members = append(row.Members, &messages.VolumeMember{Disk: "c", Job: 7, Fragment: 2})
	assert.True(t, catchesUp(row, "c", volume.State{}))
	row.Members[0].Damaged = true
	assert.False(t, catchesUp(row, "c", volume.State{}))
}

// receiving returns a stopped node that was added to a sealed volume with two files. It has received the first file
// and a part of the second, or nothing.
func receiving(t *testing.T, begun bool) *rig {
	r := newRig(t)
	self := string(r.dir.Identity().NodeID)
	r.do(&messages.Command{Kind: &messages.Command_RegisterWorker{RegisterWorker: &messages.RegisterWorker{
		Node: self, Worker: &messages.WorkerRow{MaxClusterVersion: 1 << 20},
	}}})
	id := r.do(&messages.Command{Kind: &messages.Command_CreateVolume{
		CreateVolume: &messages.CreateVolume{Tier: 1, Members: []string{"source"}},
	}}).Id
	source := newRig(t).volumes
	var err error
	r.writers[id], err = source.Create(1, model.VolumeID(id), 1, id, model.Fragment{})
	require.NoError(t, err)
	r.putInto(id, "default", "/models/first", 1, "has arrived")
	r.putInto(id, "default", "/models/second", 1, "has arrived, too", "is on its way")
	content, end, err := source.ReadRaw(model.VolumeID(id), volume.DataStart, 1<<20)
	require.NoError(t, err)
	r.do(&messages.Command{Kind: &messages.Command_SealVolume{SealVolume: &messages.SealVolume{
		Volume: id, Generation: 1, SurvivorEnd: end, Digest: []byte("digest"), Intact: []string{"source"},
	}}})
	replicaGen := r.do(&messages.Command{Kind: &messages.Command_ChangeMembers{ChangeMembers: &messages.ChangeMembers{
		Volume: id, Generation: 1, Expect: []*messages.MemberRef{{Disk: "source", ReplicaGen: id}}, Add: []string{self},
		Job: 7,
	}}}).Id
	if begun {
		require.NoError(t, r.volumes.Receive(1, model.VolumeID(id), 1, replicaGen, model.Fragment{}))
		require.NoError(t, r.volumes.Fill(model.VolumeID(id), volume.DataStart, content[:len(content)-5]))
	}
	r.stop(false)
	return r
}

func TestCheck_ACopyThatCatchesUpIsCountedAndIsNoProblem(t *testing.T) {
	for begun, elsewhere := range map[bool]int64{false: 2, true: 1} {
		for _, quick := range []bool{false, true} {
			report := receiving(t, begun).check(quick)
			assert.True(t, report.Clean(), problems(report))
			assert.Equal(t, 1, report.BehindVolumes)
			assert.Positive(t, report.BehindBytes)
			assert.Equal(t, elsewhere, report.ElsewhereFiles)
		}
	}
}

func TestCheck_FindsDamageInACopyThatCatchesUp(t *testing.T) {
	for _, damaged := range []string{"has arrived", "/models/first"} { // a body and a header
		r := receiving(t, true)
		flip(t, r.fs, "volumes/t1/4.vol", damaged)
		report := r.check(false)
		assert.Contains(t, problems(report), "record 4: the record at byte 32 is damaged")
		assert.Contains(t, problems(report), `file: "/models/first": `)
		assert.Zero(t, report.BehindVolumes)
	}
}

func TestCheck_ACopyMayBeGoneIfAnEntryBeyondTheStoredCommitIndexDropsIt(t *testing.T) {
	for _, dropped := range []bool{true, false} {
		r := newRig(t)
		var err error
		r.conf, err = proto.Marshal(&raftpb.ConfState{Voters: []uint64{r.dir.Identity().RaftID, 2, 3}})
		require.NoError(t, err)
		r.snapshot()
		r.put("default", "/vectors/x", 2, "vector")
		r.delete("/vectors/x")
		r.do(&messages.Command{Kind: &messages.Command_SealVolume{
			SealVolume: &messages.SealVolume{Volume: 2, Generation: 1},
		}})
		r.do(&messages.Command{Kind: &messages.Command_RetireVolume{
			RetireVolume: &messages.RetireVolume{Volume: 2, Generation: 1, Cause: "no live data"},
		}})
		if dropped {
			r.do(&messages.Command{Kind: &messages.Command_DropVolume{
				DropVolume: &messages.DropVolume{Volume: 2, Generation: 1},
			}})
		}
		r.stop(true)
		require.NoError(t, r.fs.Remove("volumes/t2/2.vol"))
		require.NoError(t, r.fs.Remove("volumes/t2/2.meta"))
		report := r.check(false)
		assert.Less(t, report.Applied, report.LogLast)
		assert.Equal(t, dropped, report.Clean(), problems(report))
	}
}

func TestCatchesUp_NotIfTheSealHasFoundThePrimaryShort(t *testing.T) {
	row := &messages.VolumeRow{Tier: 2, State: messages.VolumeState_SEALED, CommittedEnd: 900, SealedEnd: 900,
		Members: []*messages.VolumeMember{
			{Disk: "primary", Fenced: true, FencedEnd: 500}, {Disk: "own", Fenced: true, FencedEnd: 500}}}
	assert.False(t, catchesUp(row, "own", volume.State{End: 500}))
}

func TestCheck_ARejectedRemovalDoesNotHideAMissingCopy(t *testing.T) {
	r := newRig(t)
	var err error
	r.conf, err = proto.Marshal(&raftpb.ConfState{Voters: []uint64{r.dir.Identity().RaftID, 2, 3}})
	require.NoError(t, err)
	r.snapshot()
	r.put("default", "/vectors/x", 2, "vector")
	cmd := &messages.Command{Kind: &messages.Command_ChangeMembers{ChangeMembers: &messages.ChangeMembers{
		Volume: 2, Generation: 1,
		Remove: []*messages.MemberRef{{Disk: string(r.dir.Identity().NodeID), ReplicaGen: 99}},
	}}}
	data, err := proto.Marshal(cmd)
	require.NoError(t, err)
	index := r.wal.Last() + 1
	require.NoError(t, r.wal.Append(&wal.HardState{Term: 1, Vote: 1, Commit: index - 1},
		[]wal.Entry{{Index: index, Term: 1, Data: data}}, true))
	res, _ := r.catalog.Apply(index, cmd)
	require.NotEmpty(t, res.Code)
	r.stop(true)
	require.NoError(t, r.fs.Remove("volumes/t2/2.vol"))
	require.NoError(t, r.fs.Remove("volumes/t2/2.meta"))
	assert.Contains(t, problems(r.check(false)), "there is no file")
}

func TestCheck_AMissingVolumeThatWasOpenAtARecoveryIsCountedAsUnknown(t *testing.T) {
	r := newRig(t)
	r.put("default", "/kept", 1, "kept")
	r.put("default", "/emptied", 2, "emptied")
	r.delete("/emptied")
	index := r.catalog.Applied() + storage.RecoveryGap
	require.NoError(t, r.catalog.Advance(index-1))
	res, err := r.catalog.Apply(index, &messages.Command{Kind: &messages.Command_RecoverCatalog{
		RecoverCatalog: &messages.RecoverCatalog{Generation: 2, Fork: "fork", Cause: "test"},
	}})
	require.NoError(t, err)
	require.Empty(t, res.Code)
	r.snapshot()
	require.NoError(t, r.wal.Reset(index, 1))
	r.stop(true)
	require.Zero(t, r.check(false).UnknownVolumes)

	for _, name := range []string{"t2/2.vol", "t2/2.meta", "t3/3.vol", "t3/3.meta"} { // 3 never had a record
		require.NoError(t, r.fs.Remove("volumes/"+name))
	}
	report := r.check(false)
	assert.True(t, report.Clean(), problems(report))
	assert.Equal(t, 2, report.UnknownVolumes)
}

// A recovered catalog ends where the archive does, which may be between the emptying of a volume and its drop.
func TestEmptiedBeforeRecovery_ExcusesNoVolumeThatMayHaveContent(t *testing.T) {
	const recovered = 625 + storage.RecoveryGap
	assert.True(t, emptiedBeforeRecovery(&messages.VolumeRow{EmptiedAt: 625}, recovered))
	assert.False(t, emptiedBeforeRecovery(&messages.VolumeRow{EmptiedAt: 600}, 625), "there was no recovery")
	assert.False(t, emptiedBeforeRecovery(&messages.VolumeRow{EmptiedAt: recovered + 1}, recovered+9))
	assert.False(t, emptiedBeforeRecovery(&messages.VolumeRow{LiveBytes: 1}, recovered))
	unscanned := []*messages.VolumeRange{{From: 100, Below: 200}}
	assert.False(t, emptiedBeforeRecovery(&messages.VolumeRow{EmptiedAt: 600, Unscanned: unscanned}, recovered))
}
