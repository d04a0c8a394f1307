package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func setDisks(state messages.DiskState, ids ...string) *messages.Command {
	change := &messages.ChangeDisks{Node: "w-a"}
	for _, id := range ids {
		change.Disks = append(change.Disks, &messages.DiskRow{Id: id, State: state})
	}
	return &messages.Command{Kind: &messages.Command_ChangeDisks{ChangeDisks: change}}
}

func forgetDisk(id string) *messages.Command {
	cmd := setDisks(0)
	cmd.GetChangeDisks().Forget = []string{id}
	return cmd
}

func removeDisk(id string, forced bool) *messages.Command {
	cmd := remove("w-a", forced)
	cmd.GetRemoveWorker().Disk = id
	return cmd
}

func metadataOnly(w *messages.WorkerRow) { w.MetadataOnly = true }

// rigWithDisks returns a worker with two disks besides its data directory, and a volume with a file on members.
func rigWithDisks(t *testing.T, members ...string) (r *rig, volume uint64) {
	r = newRig(t)
	r.mustDo(register("w-a", nil))
	r.mustDo(setDisks(messages.DiskState_DISK_HEALTHY, "w-a.2", "w-a.1"))
	f := file("/a", 10)
	volume = r.mustDo(createVolume(model.Tier(f.Tier), members...)).Id
	r.mustDo(putFile(&messages.PutFile{File: f, Extents: r.extents(volume, 10)}))
	return r, volume
}

func TestChangeDisks_KeepsARowForEveryMember(t *testing.T) {
	r, _ := rigWithDisks(t, "w-a")
	r.mustDo(register("w-a", metadataOnly))
	assert.Len(t, r.worker("w-a").Disks, 3)
	assert.Equal(t, messages.DiskState_DISK_MISSING, r.worker("w-a").Disk("w-a").State)
	r.refuses(model.CodeConflict, forgetDisk("w-a"))
	r.mustDo(forgetDisk("w-a.1"))
	r.refuses(model.CodeNotFound, createVolume(model.TierCritical, "w-a.1"))
}

func TestChangeDisks_RefusesInvalidRows(t *testing.T) {
	r, _ := rigWithDisks(t, "w-a.1")
	r.mustDo(register("w-a", metadataOnly))
	r.refuses(model.CodeInvalidArgument, setDisks(messages.DiskState_DISK_HEALTHY, "w-a"))
	r.refuses(model.CodeInvalidArgument, setDisks(messages.DiskState_DISK_HEALTHY, "w-b.1"))
	r.refuses(model.CodeInvalidArgument, setDisks(messages.DiskState_DISK_REMOVED, "w-a.1"))
	var many []string
	for i := range 512 {
		many = append(many, fmt.Sprint("w-a.x", i))
	}
	assert.NotEmpty(t, r.do(setDisks(messages.DiskState_DISK_HEALTHY, many...)).Code)
}

func TestChangeDisks_StrandsContentUntilTheDiskIsBackOrRemoved(t *testing.T) {
	r, volume := rigWithDisks(t, "w-a.1")
	stranded := func(cmd *messages.Command) bool {
		r.mustDo(cmd)
		return len(r.c.UnreadableVolumes()) > 0
	}
	failed := setDisks(messages.DiskState_DISK_FAILED, "w-a.1")
	assert.False(t, stranded(failed))
	failed.GetChangeDisks().Disks[0].Unreadable = true
	assert.True(t, stranded(failed))
	assert.True(t, stranded(setDisks(messages.DiskState_DISK_REPLACED, "w-a.1")))
	assert.False(t, stranded(setDisks(messages.DiskState_DISK_HEALTHY, "w-a.1")))
	assert.False(t, stranded(removeDisk("w-a.2", false)))
	assert.Len(t, r.c.VolumesOn("w-a"), 1)
	assert.Equal(t, []uint64{1}, r.c.VolumeTotals([]string{"w-a"}).ByWorker)

	r.refuses(model.CodeConflict, removeDisk("w-a.1", false))
	r.refuses(model.CodeConflict, removeDisk("w-a.1", true))
	r.mustDo(transition("w-a", messages.WorkerState_HEALTHY, messages.WorkerState_DEGRADED, 3))
	r.refuses(model.CodeConflict, removeDisk("w-a.1", true))
	r.mustDo(transition("w-a", messages.WorkerState_DEGRADED, messages.WorkerState_HEALTHY, 0))
	r.mustDo(failed)
	r.mustDo(removeDisk("w-a.1", true))
	assert.NotEmpty(t, r.volume(volume).Lost)
	assert.Equal(t, messages.WorkerState_HEALTHY, r.worker("w-a").State)
	r.refuses(model.CodeConflict, setDisks(messages.DiskState_DISK_HEALTHY, "w-a.1"))
}

func TestRemoveWorker_ReliesOnNoCopyThatLeavesOrHasFailed(t *testing.T) {
	r, volume := rigWithDisks(t, "w-a.1", "w-a.2")
	r.refuses(model.CodeConflict, remove("w-a", false))
	r.mustDo(setDisks(messages.DiskState_DISK_FAILED, "w-a.1"))
	r.refuses(model.CodeConflict, removeDisk("w-a.2", false))
	r.mustDo(remove("w-a", true))
	assert.Empty(t, r.volume(volume).Members)
}

func TestRemoveWorker_ReliesOnNoCopyOfADecommissionedWorker(t *testing.T) {
	r := newRig(t)
	r.mustDo(register("w-a", nil))
	r.mustDo(register("w-b", func(w *messages.WorkerRow) { w.RaftId++ }))
	f := file("/a", 10)
	id := r.mustDo(createVolume(model.Tier(f.Tier), "w-a", "w-b")).Id
	r.mustDo(putFile(&messages.PutFile{File: f, Extents: r.extents(id, 10)}))
	sealed := seal(id, 1, r.volume(id).CommittedEnd)
	sealed.GetSealVolume().Intact = []string{"w-a", "w-b"}
	r.mustDo(sealed)
	r.mustDo(transition("w-b", messages.WorkerState_HEALTHY, messages.WorkerState_DECOMMISSIONED, 10))
	assert.EqualValues(t, 1, r.c.VolumeTotals(nil).Classes[0].VerifiedCopies)
	r.refuses(model.CodeConflict, remove("w-a", false))
	r.mustDo(remove("w-b", false))
}
