package catalog_test

import (
	"crypto/sha256"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// strandedRig has the file /tmp/a with one copy on the disk w-a.1, and the saved content in a part on partDisk.
func strandedRig(base *rig, partDisk string) (r *restoreRig, saved *messages.BackupEntry, partVolume uint64) {
	r = beginRestore(base)
	r.mustDo(register("w-a", func(w *messages.WorkerRow) { w.RaftId = 7 }))
	r.mustDo(register("w-bb", func(w *messages.WorkerRow) { w.RaftId = 8 }))
	r.mustDo(setDisks(messages.DiskState_DISK_HEALTHY, "w-a.2", "w-a.1"))
	putInto := func(volume uint64) *messages.Command {
		cmd := r.putInto(volume, "/tmp/a", 5)
		cmd.GetPutFile().File.Digests = &messages.Digests{Sha256: make([]byte, sha256.Size)}
		return cmd
	}
	r.mustDo(putInto(r.mustDo(createVolume(model.TierRebuildable, "w-a.1")).Id))
	partVolume = r.mustDo(createVolume(model.TierRebuildable, partDisk)).Id
	part := putInto(partVolume)
	part.GetPutFile().File.Tenant, part.GetPutFile().File.Part = messages.RestoreTenant, partOf(restoreName, "5")
	r.mustDo(part)
	return r, r.savedVersions()[0], partVolume
}

func TestRestore_RefillsAFileOnlyIfItsOwnDisksAreAway(t *testing.T) {
	const missing = messages.DiskState_DISK_MISSING
	for name, c := range map[string]struct {
		fault    *messages.Command
		partDisk string
		verdicts string
	}{
		"its disk is missing":     {setDisks(missing, "w-a.1"), "w-bb", "DONE"},
		"another disk is missing": {setDisks(missing, "w-a.2"), "w-bb", "UNCHANGED"},
		"its worker is only degraded": {
			transition("w-a", messages.WorkerState_HEALTHY, messages.WorkerState_DEGRADED, 3), "w-bb", "UNCHANGED",
		},
		"the new copy is missing, too": {setDisks(missing, "w-a.1", "w-a.2"), "w-a.2", "REFUSED restored_content"},
	} {
		t.Run(name, func(t *testing.T) {
			r, saved, partVolume := strandedRig(newRig(t), c.partDisk)
			r.mustDo(c.fault)
			r.installs(c.verdicts, saved)
			assert.Equal(t, c.verdicts == "DONE", r.c.Version("default", "/tmp/a", 0).Extents[0].Volume == partVolume)
		})
	}
}

func TestRestore_RefillsAFileThatATakeoverHasLeftBehind(t *testing.T) {
	r, saved, _ := strandedRig(newRig(t), "w-bb")
	r.raiseTo(2, 7)
	r.installs("DONE", saved)
}

func TestRestore_RefillsNoStrandedFileAtVersion30(t *testing.T) {
	r, saved, _ := strandedRig(newRigAt(t, 30), "w-bb")
	r.mustDo(setDisks(messages.DiskState_DISK_MISSING, "w-a.1"))
	r.installs("UNCHANGED", saved)

	r.mustDo(register("n-9", nil))
	r.mustDo(r.putInto(r.mustDo(createVolume(model.TierRebuildable, "n-9")).Id, "/tmp/lost", 5))
	r.mustDo(remove("n-9", true))
	r.installs("UNCHANGED", saved) // although another file is lost
}
