package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// fragmentsRig has a 2+2 volume on w-1 to w-4 that is committed up to 132 and sealed at 232.
func fragmentsRig(t *testing.T, intact ...string) (r *rig, id uint64) {
	r, _ = sealedRig(t)
	create := createVolume(model.TierCritical, "w-1", "w-2", "w-3", "w-4")
	create.GetCreateVolume().Erasure = uint32(model.SchemeOf(2, 2))
	id = r.mustDo(create).Id
	r.mustDo(putAt("/coded", id, 32))
	s := seal(id, 1, 232)
	s.GetSealVolume().Intact = intact
	r.mustDo(s)
	return r, id
}

func (r *rig) verifyFragment(id uint64, node string, end uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_VerifyMember{VerifyMember: &messages.VerifyMember{
		Volume: id, Generation: 1, Disk: node, ReplicaGen: r.volume(id).MemberOn(node).ReplicaGen, End: end,
		Digest: seal(id, 1, end).GetSealVolume().Digest,
	}}}
}

func TestFragments_AMemberGoesOnlyWhenAnotherHasItsFragment(t *testing.T) {
	r, id := fragmentsRig(t, "w-1", "w-2", "w-3", "w-4")
	add := func(fragments ...uint32) *messages.Command {
		cmd := r.change(id, []string{"w-5"})
		cmd.GetChangeMembers().AddFragments, cmd.GetChangeMembers().Job = fragments, 7
		return cmd
	}
	r.refuses(model.CodeInvalidArgument, add())
	r.refuses(model.CodeInvalidArgument, add(4))
	r.mustDo(markDamaged(id, "w-2", r.volume(id).Members[1].ReplicaGen))
	r.mustDo(add(1))
	r.refuses(model.CodeConflict, r.change(id, nil, "w-2"))
	r.mustDo(r.change(id, nil, "w-5")) // it is unfinished
	r.mustDo(add(1))
	r.mustDo(r.verifyFragment(id, "w-5", 232))
	r.refuses(model.CodeConflict, r.change(id, nil, "w-1"))
	r.mustDo(r.change(id, nil, "w-2"))
	assert.Empty(t, r.c.Verify())
}

func TestFragments_ContentIsLostOnlyByTheForcedRemovalOfOneTooMany(t *testing.T) {
	r, id := fragmentsRig(t, "w-1", "w-2", "w-3", "w-4")
	remove := func(node string, forced bool) *messages.Command {
		return &messages.Command{Kind: &messages.Command_RemoveWorker{
			RemoveWorker: &messages.RemoveWorker{Node: node, Forced: forced},
		}}
	}
	r.mustDo(remove("w-1", false))
	r.mustDo(remove("w-2", false))
	r.refuses(model.CodeConflict, remove("w-4", false))
	assert.Empty(t, r.volume(id).Lost)
	r.mustDo(remove("w-4", true))
	assert.Len(t, r.volume(id).Lost, 1)
	assert.Empty(t, r.c.Verify())
}

func TestFragments_AnUncommittedTailIsCutWhenTooFewMembersHaveIt(t *testing.T) {
	r, id := fragmentsRig(t, "w-1", "w-2")
	cut := func(end uint64) *messages.Command {
		return &messages.Command{Kind: &messages.Command_TruncateVolume{TruncateVolume: &messages.TruncateVolume{
			Volume: id, Generation: 1, Disk: "w-3", ReplicaGen: r.volume(id).Members[2].ReplicaGen, End: end,
		}}}
	}
	r.refuses(model.CodeConflict, cut(132))
	r.mustDo(markDamaged(id, "w-2", r.volume(id).Members[1].ReplicaGen))
	r.refuses(model.CodeConflict, cut(32))
	r.mustDo(cut(132))
	assert.Equal(t, []string{"w-1?", "w-2?!", "w-3?", "w-4?"}, r.members(id))
	assert.NotEmpty(t, r.do(r.verifyFragment(id, "w-1", 232)).Code, "it was settled before the cut")
	r.mustDo(r.verifyFragment(id, "w-1", 132))
	assert.Empty(t, r.volume(id).Lost)
	assert.Empty(t, r.c.Verify())
}

func TestFragments_ARecoveredVolumeEndsWhereEnoughOfThemReach(t *testing.T) {
	r, id := sealedRig(t)
	id++
	r.mustDo(recoverTo(2))
	report := func(node string, fragment uint32, end uint64) []string {
		cmd := adoptVolume(id, node, 50, end)
		cmd.GetAdoptVolume().Erasure, cmd.GetAdoptVolume().Fragment = uint32(model.SchemeOf(2, 2)), fragment
		r.mustDo(cmd)
		return r.unscanned(id)
	}
	assert.Empty(t, report("w-1", 0, 432))
	assert.Empty(t, report("w-2", 0, 332), "the same fragment")
	r.refuses(model.CodeConflict, retireScanned(id))
	assert.Equal(t, []string{"0-132"}, report("w-3", 3, 132))
	r.mustDo(markScanned(id, 0, 132))
	r.refuses(model.CodeConflict, retireScanned(id))
	assert.Equal(t, []string{"132-332"}, report("w-4", 1, 332))
	r.mustDo(markScanned(id, 132, 332))
	r.refuses(model.CodeConflict, retireScanned(id))
	assert.Empty(t, report("w-1", 0, 332), "its last record is given up")
	r.mustDo(retireScanned(id))
	assert.Empty(t, r.c.Verify())
}
