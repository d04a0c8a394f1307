package catalog_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// raiseTo applies a takeover that supersedes some Raft ids.
func (r *rig) raiseTo(generation uint64, superseded ...uint64) {
	raise := &messages.RaiseGeneration{Generation: generation, Fork: "t-1", Node: "new", Superseded: superseded}
	r.load(1, func(int) *messages.Command {
		return &messages.Command{Kind: &messages.Command_RaiseGeneration{RaiseGeneration: raise}}
	})
}

func TestTakeover_StartsTheScanOfARecoveryOnce(t *testing.T) {
	r, sealed, _ := takeoverRig(t)
	open := r.mustDo(createVolume(model.TierCritical, "a", "b")).Id
	r.raiseTo(3)
	assert.True(t, r.volume(open).Recovered, "an open volume may have records that the catalog lacks")
	assert.Equal(t, []string{"a?", "b?"}, r.members(sealed), "the copies may have been deleted since")
	assert.True(t, storage.MayBeData(r.c.Cluster(), open+1))
	assert.Greater(t, r.c.Cluster().NextVolume, uint64(2*storage.RecoveryGap), "generation 2 may have skipped ids, too")

	later := r.mustDo(createVolume(model.TierCritical, "a", "b")).Id
	r.raiseTo(3)
	assert.Equal(t, messages.VolumeState_OPEN, r.volume(later).State, "a repeated command changes nothing")
}

func TestTakeover_NeverForgetsTheVolumeIDsThatWereSetAside(t *testing.T) {
	r := newRig(t)
	unknown := r.c.Cluster().NextVolume
	for generation := range uint64(catalog.MaxRecoveries + 1) {
		r.raiseTo(generation + 2)
	}
	assert.Len(t, r.c.Cluster().SetAside, catalog.MaxRecoveries)
	assert.True(t, storage.MayBeData(r.c.Cluster(), unknown))
}

func TestTakeover_AnAdoptedCopyReplacesOnlyTheMemberOfASupersededWorker(t *testing.T) {
	adoptSealed := func(volume, replicaGen uint64) *messages.Command { return adoptOn("c", volume, replicaGen) }
	adoptScanned := func(volume, replicaGen uint64) *messages.Command { return adoptVolume(volume, "c", replicaGen, 0) }
	for name, c := range map[string]struct {
		adopt      func(volume, replicaGen uint64) *messages.Command
		superseded []uint64
		keepsA     bool
	}{
		"AdoptCopy":              {adoptSealed, []uint64{1, 2}, false},
		"AdoptVolume":            {adoptScanned, []uint64{1, 2}, false},
		"the worker is a member": {adoptSealed, nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			r, _, _ := takeoverRig(t)
			volume := r.mustDo(createVolume(model.TierCritical, "a", "b")).Id
			r.mustDo(r.putInto(volume, "/b", 10))
			replicaGen := r.volume(volume).MemberOn("a").ReplicaGen
			r.raiseTo(2, c.superseded...)
			r.load(1, func(int) *messages.Command { return c.adopt(volume, replicaGen) })
			assert.Equal(t, c.keepsA, slices.Contains(r.members(volume), "a?"), "%v", r.members(volume))
		})
	}
}

// Its catalog may lack the commits, so the volume can look empty.
func TestTakeover_ScansAnOpenVolumeThatOnlySupersededWorkersHad(t *testing.T) {
	r, _, _ := takeoverRig(t)
	volume := r.mustDo(createVolume(model.TierCritical, "a", "b")).Id
	replicaGen := r.volume(volume).MemberOn("a").ReplicaGen
	r.raiseTo(2, 1, 2)
	assert.False(t, r.volume(volume).AwaitsScan(), "they never report under their old ids")
	r.mustDo(adoptVolume(volume, "c", replicaGen, 232))
	assert.True(t, r.volume(volume).AwaitsScan())
}

func TestTakeover_AdoptsTheVolumesOfAMissedGeneration(t *testing.T) {
	r, _, _ := takeoverRig(t)
	r.raiseTo(2)
	before := r.c.Cluster()
	r.mustDo(&messages.Command{Kind: &messages.Command_MasterStarted{
		MasterStarted: &messages.MasterStarted{Node: "a", Term: before.Term + 1, Skip: 100},
	}})
	r.mustDo(&messages.Command{Kind: &messages.Command_MasterStarted{
		MasterStarted: &messages.MasterStarted{Node: "a", Term: before.Term + 2, Skip: 100},
	}})
	own := r.volume(r.mustDo(createVolume(model.TierCritical, "a", "b")).Id)
	assert.False(t, storage.MayBeData(r.c.Cluster(), own.Id))
	r.refuses(model.CodeInvalidArgument, adoptVolume(before.NextVolume+50, "c", own.Members[0].ReplicaGen, 232))

	for _, ahead := range []uint64{50, 5000} { // among the skipped numbers, and above the counters
		volume, replicaGen := before.NextVolume+ahead, before.NextReplicaGen+ahead
		assert.True(t, r.mustDo(adoptVolume(volume, "c", replicaGen, 232)).Created)
		assert.True(t, r.volume(volume).AwaitsScan())
		r.mustDo(createVolume(model.TierCritical, "a", "b"))
		assert.True(t, storage.MayBeData(r.c.Cluster(), volume+1), "another disk may have the next volume")
		assert.True(t, storage.PredatesRecovery(r.c.Cluster(), replicaGen+1))
	}
	r.refuses(model.CodeInvalidArgument, adoptVolume(1<<63, "c", before.NextReplicaGen+50, 232))
	r.refuses(model.CodeInvalidArgument, adoptVolume(before.NextVolume+51, "c", 1<<63, 232))
}
