package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// foundRig is a recovered catalog that has lost a move. It has /a in a volume whose copy is not verified. The scan
// finds a copy of that record in the volume target.
type foundRig struct {
	*rig
	original *messages.Extent
	target   uint64
}

// newFoundRig also stores some files that share the record of /a. Their paths sort after it.
func newFoundRig(t *testing.T, sharing int, targetTier model.Tier) *foundRig {
	r := &foundRig{rig: newRig(t)}
	r.mustDo(register("w-1", nil))
	source := r.mustDo(createVolume(model.TierCritical, "w-1")).Id
	r.mustDo(r.putInto(source, "/a", 10))
	r.load(sharing, func(i int) *messages.Command { return r.copyOf("/a", fmt.Sprint("/b", i)) })
	r.mustDo(seal(source, 1, r.volume(source).CommittedEnd))
	r.original, r.target = r.c.Version("default", "/a", 0).Extents[0], source+2
	r.mustDo(recoverTo(2))
	adopt := adoptVolume(r.target, "w-1", 50, 232)
	adopt.GetAdoptVolume().Tier = uint32(targetTier)
	r.mustDo(adopt)
	return r
}

func (r *foundRig) verifyTarget() {
	cmd := verify(r.target, "w-1", 50, "digest")
	cmd.GetVerifyMember().End = 232
	r.mustDo(cmd)
}

// found returns the command with which the scan stores the copy. Its record names the path of one of its files.
func (r *foundRig) found(path string) *messages.Command {
	cmd := putAt("/lost+found/a", r.target, 132)
	put := cmd.GetPutFile()
	put.File.Tier, put.FoundFor, put.FoundCopyOf = r.volume(r.target).Tier, &path, r.original
	return cmd
}

func (r *foundRig) volumeOf(path string) uint64 {
	return r.c.Version("default", path, 0).Extents[0].Volume
}

func TestScan_OnlyAVerifiedCopyInTheSameTierReplacesItsOriginal(t *testing.T) {
	for name, c := range map[string]struct {
		tier               model.Tier
		verified, replaces bool
	}{
		"verified":        {model.TierCritical, true, true},
		"not verified":    {model.TierCritical, false, false},
		"in another tier": {model.TierRebuildable, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFoundRig(t, 0, c.tier)
			if c.verified {
				r.verifyTarget()
			}
			version := r.c.Version("default", "/a", 0).Version
			r.load(1, func(int) *messages.Command { return r.found("/a") })
			assert.Equal(t, c.replaces, r.volumeOf("/a") == r.target, "whether the file has the copy")
			assert.Equal(t, !c.replaces, r.c.Version("default", "/lost+found/a", 0) != nil)
			assert.Equal(t, version, r.c.Version("default", "/a", 0).Version)
			assert.Empty(t, r.c.Verify())
		})
	}
}

func TestScan_ACopyOfAnotherSizeDoesNotReplaceItsOriginal(t *testing.T) {
	r := newFoundRig(t, 0, model.TierCritical)
	r.verifyTarget()
	cmd := r.found("/a")
	cmd.GetPutFile().File.SizeBytes, cmd.GetPutFile().Extents[0].BodyBytes = 11, 11
	_, err := r.c.Apply(r.index+1, cmd)
	require.NoError(t, err)
	assert.Equal(t, r.original.Volume, r.volumeOf("/a"))
}

// requireAllFilesGetTheCopy repeats the command as the scan does, until its result says that no reference is left.
func requireAllFilesGetTheCopy(t *testing.T, recordedPath string) {
	r := newFoundRig(t, 300, model.TierCritical)
	r.verifyTarget()
	for more := true; more; {
		r.index++
		res, err := r.c.Apply(r.index, r.found(recordedPath))
		require.NoError(t, err)
		require.Empty(t, res.Code, res.Message)
		more = res.Id != 0
	}
	left := 0
	for i := range 300 {
		if r.volumeOf(fmt.Sprint("/b", i)) != r.target {
			left++
		}
	}
	require.Zero(t, left, "files that still refer to the original")
	require.Empty(t, r.c.Verify())
}

func TestScan_ACopyReplacesItsOriginalInMoreFilesThanOneEntryChanges(t *testing.T) {
	requireAllFilesGetTheCopy(t, "/renamed since")
}

// The original is not live. The copy may be the only record of a file, unless the catalog or the scan saw the original.
func TestScan_DropsTheCopyOfADeadRecordOnlyIfTheOriginalWasSeen(t *testing.T) {
	scanned := func(r *foundRig, volume uint64) {
		r.mustDo(adoptVolume(volume, "w-1", 51, 232))
		verified := verify(volume, "w-1", 51, "digest")
		verified.GetVerifyMember().End = 232
		r.mustDo(verified)
		r.mustDo(markScanned(volume, 0, 232))
	}
	for name, c := range map[string]struct {
		prepare func(r *foundRig, volume uint64)
		stored  bool
	}{
		"its volume was never found": {func(*foundRig, uint64) {}, true},
		"it is not scanned yet":      {func(r *foundRig, v uint64) { r.mustDo(adoptVolume(v, "w-1", 51, 232)) }, true},
		"it was scanned":             {scanned, false},
		"its volume was scanned and dropped": {func(r *foundRig, v uint64) {
			scanned(r, v)
			r.mustDo(retireScanned(v))
			r.mustDo(dropVolume(v, 1))
		}, true}, // nothing shows any more that it was intact
		"the scan may have skipped it as damaged": {func(r *foundRig, v uint64) {
			scanned(r, v)
			r.mustDo(&messages.Command{Kind: &messages.Command_MarkDamaged{MarkDamaged: &messages.MarkDamaged{
				Volume: v, Generation: 1, Disk: "w-1", ReplicaGen: 51, Cause: "a test",
			}}})
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFoundRig(t, 0, model.TierCritical)
			r.original = &messages.Extent{Volume: r.target - 1, Offset: 32}
			c.prepare(r, r.original.Volume)
			assert.Equal(t, c.stored, r.mustDo(r.found("/new")).Created)
		})
	}
}

// With a pinned backup, a copy names the first record of its content. That one is dead if the catalog knows a move in
// between, but the files still need the copy.
func TestScan_OnlyADirectCopyOfADeadRecordIsSkipped(t *testing.T) {
	for _, indirect := range []bool{false, true} {
		r := newFoundRig(t, 0, model.TierCritical)
		r.verifyTarget()
		r.mustDo(&messages.Command{Kind: &messages.Command_DeleteFile{
			DeleteFile: &messages.DeleteFile{Tenant: "default", Path: "/a"},
		}})
		var header messages.AppendItem
		r.original.Indirect = indirect
		header.NameOriginal(r.original)
		r.original = messages.OriginalOf(header.Session, header.Sequence, header.Parts)
		assert.Equal(t, indirect, r.mustDo(r.found("/a")).Created)
	}
}
