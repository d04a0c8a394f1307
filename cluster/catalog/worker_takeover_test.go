package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// takeOverFrom applies a takeover that supersedes some workers.
func (r *rig) takeOverFrom(nodes ...string) {
	raise := &messages.RaiseGeneration{Generation: r.c.Cluster().Generation + 1, Fork: "t-1", Node: "new"}
	for _, node := range nodes {
		raise.Superseded = append(raise.Superseded, r.worker(node).RaftId)
	}
	r.mustDo(&messages.Command{Kind: &messages.Command_RaiseGeneration{RaiseGeneration: raise}})
}

// takeoverRig has the workers a, b and c, and a sealed volume with content on a and b.
func takeoverRig(t *testing.T) (r *rig, volume, replicaGenOfA uint64) {
	r = newRig(t)
	for i, node := range []string{"a", "b", "c"} {
		r.mustDo(register(node, func(w *messages.WorkerRow) { w.RaftId = uint64(i + 1) }))
	}
	f := file("/a", 10)
	volume = r.mustDo(createVolume(model.Tier(f.Tier), "a", "b")).Id
	r.mustDo(putFile(&messages.PutFile{File: f, Extents: r.extents(volume, 10)}))
	sealed := seal(volume, 1, r.volume(volume).CommittedEnd)
	sealed.GetSealVolume().Intact, sealed.GetSealVolume().Digest = []string{"a", "b"}, []byte("whole")
	r.mustDo(sealed)
	return r, volume, r.volume(volume).MemberOn("a").ReplicaGen
}

func adoptOn(disk string, volume, replicaGen uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_AdoptCopy{AdoptCopy: &messages.AdoptCopy{
		Volume: volume, Generation: 1, CopyGeneration: 1, Disk: disk, ReplicaGen: replicaGen,
	}}}
}

func TestTakeover_DropsOnlyTheMembersThatAVolumeDoesNotNeed(t *testing.T) {
	r, volume, _ := takeoverRig(t)
	r.takeOverFrom("a")
	assert.Equal(t, []string{"b?"}, r.members(volume))
	r.takeOverFrom("b")
	assert.Equal(t, []string{"b?"}, r.members(volume))
	assert.Empty(t, r.volume(volume).Lost)
	r.refuses(model.CodeConflict, register("b", func(w *messages.WorkerRow) { w.Incarnation = 9 }))
}

func TestTakeover_OnlyAForcedRemovalGivesUpTheCopiesOfASupersededWorker(t *testing.T) {
	r, volume, _ := takeoverRig(t)
	r.takeOverFrom("a", "b")
	r.refuses(model.CodeConflict, remove("a", false))
	r.mustDo(remove("a", true))
	assert.Equal(t, []string{"b?"}, r.members(volume))
	assert.Empty(t, r.volume(volume).Lost)
	r.mustDo(remove("b", true))
	assert.Empty(t, r.members(volume))
	assert.NotEmpty(t, r.volume(volume).Lost)
}

func TestAdoptCopy_ReplacesTheSupersededMember(t *testing.T) {
	r, volume, replicaGen := takeoverRig(t)
	r.takeOverFrom("a", "b")
	r.refuses(model.CodeConflict, adoptOn("a", volume, replicaGen))
	r.mustDo(adoptOn("c", volume, replicaGen))
	assert.Equal(t, []string{"b?", "c?"}, r.members(volume))
}

func TestAdoptCopy_GivesTheCopyOfARemovedWorkerANewNumber(t *testing.T) {
	r, volume, replicaGen := takeoverRig(t)
	r.mustDo(remove("a", false))
	r.mustDo(adoptOn("c", volume, replicaGen))
	assert.Greater(t, r.volume(volume).MemberOn("c").ReplicaGen, replicaGen+1, "a late order must not delete it")
	r.refuses(model.CodeConflict, adoptOn("c", volume, replicaGen))
}

func TestVerifyMember_WithdrawsALossOnlyForTheSealedContent(t *testing.T) {
	r, volume, replicaGen := takeoverRig(t)
	r.mustDo(remove("a", false))
	r.mustDo(remove("b", true))
	r.mustDo(adoptOn("c", volume, replicaGen))
	adopted := r.volume(volume).MemberOn("c").ReplicaGen
	r.refuses(model.CodeConflict, r.verify(volume, "c", adopted, "other bytes"))
	require.NotEmpty(t, r.volume(volume).Lost)
	r.mustDo(r.verify(volume, "c", adopted, "whole"))
	assert.Empty(t, r.volume(volume).Lost)
	assert.Empty(t, r.c.Verify())
}

func TestTruncateVolume_OnlyRecordsALengthWhileAnotherMemberMayBeLonger(t *testing.T) {
	r, _, _ := takeoverRig(t)
	f := file("/b", 10)
	volume := r.mustDo(createVolume(model.Tier(f.Tier), "a", "b")).Id
	r.mustDo(putFile(&messages.PutFile{File: f, Extents: r.extents(volume, 10)}))
	r.mustDo(seal(volume, 1, 0))
	end := r.volume(volume).SealedEnd
	cut := &messages.Command{Kind: &messages.Command_TruncateVolume{TruncateVolume: &messages.TruncateVolume{
		Volume: volume, Generation: 1, Disk: "b", ReplicaGen: r.volume(volume).MemberOn("b").ReplicaGen, End: end - 1,
	}}}
	r.mustDo(cut)
	row := r.volume(volume)
	assert.Equal(t, []uint64{end, end - 1}, []uint64{row.SealedEnd, row.MemberOn("b").FencedEnd})
	assert.Empty(t, row.Lost)
	r.refuses(model.CodeConflict, cut)
}

func TestTakeover_AnEmptiedVolumeDoesNotWaitForSupersededWorkers(t *testing.T) {
	r, volume, _ := takeoverRig(t)
	r.takeOverFrom("a", "b")
	r.mustDo(&messages.Command{Kind: &messages.Command_DeleteFile{
		DeleteFile: &messages.DeleteFile{Tenant: "default", Path: "/a"},
	}})
	assert.Empty(t, r.members(volume))
}

func TestRegisterWorker_ASuccessorSupersedesItsPredecessor(t *testing.T) {
	succeed := func(node, predecessor string) *messages.Command {
		cmd := register(node, func(w *messages.WorkerRow) { w.RaftId = 0 })
		cmd.GetRegisterWorker().Predecessor = predecessor
		return cmd
	}
	r, volume, _ := takeoverRig(t)
	r.takeOverFrom("a")
	r.mustDo(succeed("c", "b"))
	assert.Equal(t, messages.WorkerState_HEALTHY, r.worker("b").State, "only a new worker supersedes another")
	r.refuses(model.CodeInvalidArgument, succeed("d", "d"))

	r.mustDo(succeed("d", "b"))
	assert.Equal(t, messages.WorkerState_LEFT, r.worker("b").State)
	assert.Equal(t, []string{"b?"}, r.members(volume), "its copy is not given up")
	assert.Empty(t, r.volume(volume).Lost)

	r.mustDo(succeed("e", "unknown"))
	r.refuses(model.CodeConflict, succeed("unknown", ""))
}
