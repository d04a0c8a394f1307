package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func adoptVolume(volume uint64, node string, replicaGen, end uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_AdoptVolume{AdoptVolume: &messages.AdoptVolume{
		Volume: volume, Tier: 1, Generation: min(1, replicaGen), End: end,
		Copies: []*messages.MemberRef{{Disk: node, ReplicaGen: replicaGen}},
	}}}
}

func markScanned(volume, from, below uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_MarkScanned{
		MarkScanned: &messages.MarkScanned{Volume: volume, From: from, Below: below},
	}}
}

func retireScanned(volume uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_RetireVolume{
		RetireVolume: &messages.RetireVolume{Volume: volume, Generation: 1},
	}}
}

// putAt stores a record of 100 bytes.
func putAt(path string, volume, offset uint64) *messages.Command {
	return putFile(&messages.PutFile{File: file(path, 10), Extents: []*messages.Extent{
		{Volume: volume, Generation: 1, Offset: offset, RecordBytes: 100, BodyBytes: 10},
	}})
}

func (r *rig) unscanned(volume uint64) (out []string) {
	for _, u := range r.volume(volume).Unscanned {
		out = append(out, fmt.Sprintf("%d-%d", u.From, u.Below))
	}
	return out
}

func TestScan_CoversOvertakenRecordsAndTheTailOfTheLongestCopy(t *testing.T) {
	r, _ := sealedRig(t)
	id := r.mustDo(createVolume(model.TierCritical, "w-1", "w-2", "w-3")).Id
	for _, offset := range []uint64{32, 432, 232} {
		r.mustDo(putAt(fmt.Sprint("/", offset), id, offset))
	}
	r.mustDo(recoverTo(2))
	assert.Equal(t, []string{"132-232", "332-432"}, r.unscanned(id), "their commits may have come later")
	members := r.volume(id).Members
	r.mustDo(adoptVolume(id, "w-1", members[0].ReplicaGen, 632))
	r.mustDo(markScanned(id, 0, 632))
	r.refuses(model.CodeConflict, retireScanned(id)) // two copies are not reported
	r.mustDo(adoptVolume(id, "w-2", members[1].ReplicaGen, 832))
	r.mustDo(adoptVolume(id, "w-3", 0, 0))
	assert.Equal(t, []string{"632-832"}, r.unscanned(id))
	r.refuses(model.CodeConflict, retireScanned(id))
	verify := &messages.VerifyMember{
		Volume: id, Generation: 1, Disk: "w-1", ReplicaGen: members[0].ReplicaGen, Digest: []byte("short"), End: 632,
	}
	require.NotEmpty(t, r.do(&messages.Command{Kind: &messages.Command_VerifyMember{VerifyMember: verify}}).Code,
		"the digest of a shorter copy must not become that of the volume")
	r.mustDo(markScanned(id, 632, 832))
	r.mustDo(retireScanned(id))
	assert.Empty(t, r.c.Verify())
}

func TestScan_ALateCopyOfADroppedVolumeAddsOnlyWhatIsNew(t *testing.T) {
	r, sealed := sealedRig(t)
	id := sealed + 5
	r.refuses(model.CodeInvalidArgument, adoptVolume(id, "w-1", 50, 232))
	r.mustDo(recoverTo(2))
	newer := r.volume(r.mustDo(createVolume(model.TierCritical, "w-1")).Id).Members[0]
	r.refuses(model.CodeInvalidArgument, adoptVolume(id, "w-1", newer.ReplicaGen, 232))
	r.mustDo(adoptVolume(id+1, "w-1", 52, 232))
	r.mustDo(adoptVolume(id, "w-1", 50, 232))
	assert.Equal(t, []string{"0-232"}, r.unscanned(id))
	r.mustDo(markScanned(id, 0, 232))
	r.mustDo(retireScanned(id))
	r.mustDo(&messages.Command{Kind: &messages.Command_DropVolume{
		DropVolume: &messages.DropVolume{Volume: id, Generation: 1},
	}})
	assert.False(t, r.mustDo(adoptVolume(id, "w-2", 51, 232)).Created, "all of it was scanned")
	assert.True(t, r.mustDo(adoptVolume(id, "w-2", 51, 332)).Created)
	assert.Equal(t, []string{"232-332"}, r.unscanned(id))
	assert.Empty(t, r.c.Verify())
}

// A backup may pin the volume, so the scan cannot wait until it is dropped.
func TestScan_ALongerCopyReturnsARetiredVolumeToTheScan(t *testing.T) {
	for version, adopts := range map[uint32]bool{model.Version02 - 1: false, model.Version02: true} {
		r := newRigAt(t, version)
		for i, node := range []string{"w-1", "w-2"} {
			r.mustDo(register(node, func(w *messages.WorkerRow) { w.RaftId = uint64(i + 1) }))
		}
		const id = 5
		r.mustDo(recoverTo(2))
		r.mustDo(adoptVolume(id, "w-1", 50, 232))
		r.mustDo(markScanned(id, 0, 232))
		r.mustDo(retireScanned(id))
		r.refuses(model.CodeConflict, adoptVolume(id, "w-2", 51, 232))
		if !adopts {
			r.refuses(model.CodeConflict, adoptVolume(id, "w-2", 51, 332))
			continue
		}
		r.mustDo(adoptVolume(id, "w-2", 51, 332))
		assert.Equal(t, messages.VolumeState_SEALED, r.volume(id).State)
		assert.Equal(t, []string{"232-332"}, r.unscanned(id))
		assert.Empty(t, r.c.Verify())
	}
}

func TestScan_AFoundRecordIsStoredOnceAndOnlyFromWithinItsVolume(t *testing.T) {
	r, sealed := sealedRig(t)
	r.mustDo(recoverTo(2))
	r.mustDo(adoptVolume(sealed+1, "w-1", 50, 232))
	found := func(offset uint64) *messages.Command {
		cmd := putAt("/lost+found/a", sealed+1, offset)
		cmd.GetPutFile().FoundFor = new(string)
		return cmd
	}
	r.refuses(model.CodeInvalidArgument, found(133))
	assert.True(t, r.mustDo(found(132)).Created)
	assert.False(t, r.mustDo(found(132)).Created)
	assert.EqualValues(t, 100, r.volume(sealed+1).LiveBytes)
	assert.Empty(t, r.c.Verify())
}

func TestScan_SkipsACopyByCompactionButNotOtherContentWithTheSameCRC(t *testing.T) {
	r, sealed := sealedRig(t)
	r.mustDo(recoverTo(2))
	replicaGen, end := r.volume(sealed).Members[0].ReplicaGen, r.volume(sealed).SealedEnd
	verified := verify(sealed, "w-1", replicaGen, "digest")
	verified.GetVerifyMember().End = end
	r.mustDo(verified)
	r.mustDo(adoptVolume(sealed+1, "w-1", 50, 232))
	found := putAt("/lost+found/a", sealed+1, 132)
	found.GetPutFile().FoundFor = new("/users/a")
	found.GetPutFile().FoundCopyOf = r.c.Version("default", "/users/a", 0).Extents[0]
	assert.False(t, r.mustDo(found).Created)
	found.GetPutFile().FoundCopyOf = nil
	assert.True(t, r.mustDo(found).Created)
}

// Conversion and rewriting copy all content, also in the volumes that a backup holds.
func TestScan_SkipsTheCopiedRecordsOfALargeFile(t *testing.T) {
	r := newRig(t)
	r.mustDo(register("w-1", func(*messages.WorkerRow) {}))
	id := r.mustDo(createVolume(model.TierCritical, "w-1")).Id
	extents := r.extents(id, bodies(70)...)
	r.mustDo(r.staged("/big", extents))
	end := r.volume(id).CommittedEnd
	r.mustDo(seal(id, 1, end))
	r.mustDo(recoverTo(2))
	verified := verify(id, "w-1", r.volume(id).Members[0].ReplicaGen, "digest")
	verified.GetVerifyMember().End = end
	r.mustDo(verified)
	r.mustDo(adoptVolume(id+1, "w-1", 50, 232))
	stored := func(e *messages.Extent) bool {
		var it messages.AppendItem
		it.NameOriginal(e)
		found := putAt("/lost+found/big", id+1, 132)
		put := found.GetPutFile()
		put.FoundFor, put.FoundCopyOf = new("/a/part"), messages.OriginalOf(it.Session, it.Sequence, it.Parts)
		return r.mustDo(found).Created
	}
	assert.False(t, stored(extents[0]))
	assert.False(t, stored(extents[69]))
	assert.True(t,
		stored(&messages.Extent{Volume: id, Offset: extents[69].Offset, HeaderCrc32C: ^extents[69].HeaderCrc32C}))
}

func TestScan_SkipsTheCopyOfARecordThatThisRecoveryHasScanned(t *testing.T) {
	r, sealed := sealedRig(t)
	r.mustDo(recoverTo(2))
	r.mustDo(adoptVolume(sealed+1, "w-1", 50, 232))
	r.mustDo(adoptVolume(sealed+2, "w-1", 51, 232))
	stored := func(original uint64) bool {
		found := putAt(fmt.Sprint("/lost+found/", r.index), sealed+2, 32)
		put := found.GetPutFile()
		put.FoundFor, put.FoundCopyOf = new("/a"), &messages.Extent{Volume: sealed + 1, Offset: original}
		return r.mustDo(found).Created
	}
	verifyOriginal := func() {
		cmd := verify(sealed+1, "w-1", 50, "digest")
		cmd.GetVerifyMember().End = 232
		r.mustDo(cmd)
	}
	r.mustDo(markScanned(sealed+1, 0, 132))
	assert.True(t, stored(32), "not verified")
	verifyOriginal()
	assert.False(t, stored(32))
	assert.True(t, stored(132), "not scanned")
	assert.True(t, stored(232), "beyond the end")
	r.mustDo(recoverTo(3))
	verifyOriginal()
	assert.True(t, stored(32), "its content may have moved to a volume that is gone")
}
