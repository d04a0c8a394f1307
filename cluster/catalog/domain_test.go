package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func acrossDisks(on bool) *messages.Command {
	return setSettings(0, func(s *messages.Settings) { s.AcrossDisks = on })
}

// singleHost returns a rig whose only worker has the disks w-a, w-a.1 and w-a.2.
func singleHost(t *testing.T) *rig {
	r := newRig(t)
	r.mustDo(register("w-a", nil))
	r.mustDo(setDisks(messages.DiskState_DISK_HEALTHY, "w-a.2", "w-a.1"))
	r.mustDo(acrossDisks(true))
	return r
}

func TestSingleHost_OnlyOperatorsAndNewWorkersChangeIt(t *testing.T) {
	r := singleHost(t)
	for _, step := range []struct {
		what   string
		cmd    *messages.Command
		single bool
	}{
		{"the setting is off", acrossDisks(false), false},
		{"it is on", acrossDisks(true), true},
		{"two of three disks fail", setDisks(messages.DiskState_DISK_FAILED, "w-a.1", "w-a.2"), true},
		{"a worker joins", register("w-bb", nil), false},
		{"it is down", transition("w-bb", messages.WorkerState_HEALTHY, messages.WorkerState_DEGRADED, 3), false},
		{"it is removed", remove("w-bb", true), true},
		{"one disk is removed", removeDisk("w-a.1", true), true},
		{"only one is left", removeDisk("w-a.2", true), false},
	} {
		r.mustDo(step.cmd)
		assert.Equal(t, step.single, r.c.Cluster().SingleHost, step.what)
	}
}

func TestSharesHosts_CopiesCountByDiskUntilTheyHaveSpread(t *testing.T) {
	r := singleHost(t)
	volume := r.mustDo(createVolume(model.TierCritical, "w-a", "w-a.1", "w-a.2")).Id
	r.mustDo(putFile(&messages.PutFile{File: file("/a", 10), Extents: r.extents(volume, 10)}))
	sealed := seal(volume, 1, r.volume(volume).CommittedEnd)
	sealed.GetSealVolume().Intact = []string{"w-a", "w-a.1", "w-a.2"}
	r.mustDo(sealed)

	for i, node := range []string{"w-bb", "w-ccc"} {
		r.mustDo(register(node, nil))
		assert.True(t, r.volume(volume).SharesHosts)
		replicaGen := r.mustDo(r.change(volume, []string{node})).Id
		leaving := []string{"w-a.1", "w-a.2"}[i]
		r.refuses(model.CodeConflict, r.change(volume, nil, leaving))
		r.mustDo(verify(volume, node, replicaGen, "digest"))
		r.mustDo(r.change(volume, nil, leaving))
	}
	assert.False(t, r.volume(volume).SharesHosts)
}

func TestCreateVolume_OnlyTheArchiveHasTwoCopiesWithoutALicence(t *testing.T) {
	r := licensed(t, license.Free)
	disks := setDisks(messages.DiskState_DISK_HEALTHY, "w-1.1", "w-1.2")
	disks.GetChangeDisks().Node = "w-1"
	r.mustDo(disks)
	r.mustDo(acrossDisks(true))
	archive := func(t model.Tier, members ...string) *messages.Command {
		cmd := createVolume(t, members...)
		cmd.GetCreateVolume().Archive = true
		return cmd
	}
	r.refuses(model.CodeLicenseDenied, createVolume(model.TierCritical, "w-1.1", "w-1.2"))
	r.refuses(model.CodeInvalidArgument, archive(model.TierCritical, "w-1", "w-1.1", "w-1.2"))
	r.refuses(model.CodeInvalidArgument, archive(model.TierImportant, "w-1.1", "w-1.2"))
	row := r.volume(r.mustDo(archive(model.TierCritical, "w-1.1", "w-1.2")).Id)
	assert.True(t, row.Archive && row.Large && row.SharesHosts, "%v", row)
}
