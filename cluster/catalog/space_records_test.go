package catalog_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

// copyOf returns a write that shares the records of the current file at another path.
func (r *rig) copyOf(from, to string) *messages.Command {
	row, _ := r.c.Stat("default", from)
	f := file(to, row.GetSizeBytes())
	f.Tier, f.Crc32C, f.Digests = max(1, row.GetTier()), row.GetCrc32C(), row.GetDigests()
	return putFile(&messages.PutFile{File: f, Shares: &messages.SharedContent{Path: from, VersionId: row.VersionID()}})
}

func moveRecord(from, to *messages.Extent) *messages.Command {
	return &messages.Command{Kind: &messages.Command_MoveRecord{MoveRecord: &messages.MoveRecord{From: from, To: to}}}
}

func setPin(set *messages.SetPin) *messages.Command {
	return &messages.Command{Kind: &messages.Command_SetPin{SetPin: set}}
}

// liveRecords reads the live records of some volumes in small pages.
func (r *rig) liveRecords(volumes ...uint64) (all []*messages.NamedExtent) {
	for after := ""; ; {
		found, next := r.c.LiveRecords(volumes, after, 3)
		all, after = append(all, found...), next
		if next == "" {
			return all
		}
	}
}

// spaceKind returns a command of the story about shared records, pins or lifecycle rules.
func (s *story) spaceKind() *messages.Command {
	switch s.some(6) {
	case 0:
		return s.r.copyOf(s.path(), s.path())
	case 1:
		return setRule(&messages.LifecycleRule{
			Prefix: []string{"/", "/d", "/d/e/"}[s.some(3)], ExpireAfterSeconds: s.some(3) * 20, Evict: s.some(2) == 0,
			MoveToTier: uint32(s.some(4)), RemoveDeleteMarkers: s.some(2) == 0,
		})
	case 2:
		return evict(s.some(100))
	case 3:
		return setRule(&messages.LifecycleRule{Prefix: "/"})
	}
	for _, v := range s.r.c.Volumes() {
		found := s.r.liveRecords(v.Id)
		if v.State != messages.VolumeState_OPEN && len(found) > 0 {
			if v.State == messages.VolumeState_SEALED {
				return retireVolume(v.Id, v.Generation)
			}
			from := found[s.some(len(found))].Extent
			return moveRecord(from, s.r.extent(s.volume().Id, from.BodyBytes))
		}
	}
	return createVolume(model.TierCritical, "n-1")
}

func TestRecords_AreCountedOnceAndLiveUntilTheLastReferenceEnds(t *testing.T) {
	for _, extents := range []int{1, 100} {
		r := versionedRig(t)
		first := r.mustDo(r.put("/a", bodies(extents)...)).Version
		live := r.volume(1).LiveBytes
		r.mustDo(r.copyOf("/a", "/copy"))
		r.mustDo(moveFile("/a", "/renamed", false))
		r.mustDo(changeVersion(messages.ChangeVersion_RESTORE, "/a", first))
		for _, f := range r.c.Page(&messages.List{Tenant: "default", Of: messages.List_VERSIONS}).Files {
			assert.Equal(t, live, r.volume(1).LiveBytes, "before %s is deleted", f.Path)
			r.mustDo(changeVersion(messages.ChangeVersion_DELETE, f.Path, f.Row.VersionID()))
		}
		r.pass(time.Second)
		assert.Zero(t, r.volume(1).LiveBytes)
		assert.Zero(t, r.ix.count("r/"))
	}
}

func TestCopy_OfALargeFileAddsNoRowsForItsExtents(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/parts/a", bodies(200)...))
	rows := r.ix.Len()
	r.mustDo(r.copyOf("/parts/a", "/parts/b"))
	r.mustDo(r.copyOf("/parts/a", "/kept"))
	assert.Equal(t, rows+5, r.ix.Len(), "two file rows, their owner rows, and the share row")
	kept := r.c.Version("default", "/kept", 0)
	r.mustDo(deleteFile("/parts/a", nil))
	r.mustDo(deleteFile("/parts/b", nil))
	r.pass(time.Second)
	assert.Len(t, r.c.Extents(kept), 200)
}

func TestRestore_KeepsTheVolumesOfItsBackupAndOfLaterOnes(t *testing.T) {
	r := newRig(t)
	r.mustDo(withSettings(settings.Defaults()))
	r.mustDo(setPin(&messages.SetPin{}))
	next := r.c.Cluster().NextVolume
	r.mustDo(&messages.Command{Kind: &messages.Command_RecoverCatalog{
		RecoverCatalog: &messages.RecoverCatalog{Generation: 3, Fork: "f"},
	}})
	r.mustDo(r.expire(23 * time.Hour))
	cluster := r.c.Cluster()
	for id, held := range map[uint64]bool{1: true, next + storage.RecoveryGap: true, cluster.NextVolume: false} {
		assert.Equal(t, held, compaction.Pinned(cluster.Pins, &messages.VolumeRow{Id: id}), "volume %d", id)
	}
	assert.True(t, storage.MayBeData(cluster, next+storage.RecoveryGap), "generation 2 may have made it")
}

func TestCopy_IsRefusedUnlessItsSourceHasItsContentAndTier(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/a", 10))
	for _, change := range []func(*messages.PutFile){
		func(p *messages.PutFile) { p.File.Tier = 2 },
		func(p *messages.PutFile) { p.File.SizeBytes++ },
		func(p *messages.PutFile) { p.File.Crc32C++ },
		func(p *messages.PutFile) { p.File.Tenant = "other" },
		func(p *messages.PutFile) { p.Shares.VersionId++ },
	} {
		cmd := r.copyOf("/a", "/b")
		change(cmd.GetPutFile())
		r.refuses(model.CodeConflict, cmd)
	}
	r.limit(19)
	r.refuses(model.CodeQuotaExceeded, r.copyOf("/a", "/b"))
}

func TestMoveRecord_MovesAllReferencesToOneCopyInBoundedSteps(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/large", bodies(70)...))
	r.mustDo(r.put("/small", 10))
	r.mustDo(r.copyOf("/large", "/large2"))
	r.load(300, func(i int) *messages.Command { return r.copyOf("/small", fmt.Sprint("/small", i)) })
	live, target := r.volume(1).LiveBytes, r.mustDo(createVolume(model.TierCritical, "n-1")).Id
	found := r.liveRecords(2, 1)
	require.Len(t, found, 71)
	r.refuses(model.CodeConflict, moveRecord(found[0].Extent, r.extent(target, 10)))
	r.retired(1)
	r.refuses(model.CodeInvalidArgument, moveRecord(found[0].Extent, r.extent(2, 10)))
	r.refuses(model.CodeInvalidArgument, moveRecord(found[0].Extent, r.extent(target, 11)))
	commands := 0
	for _, n := range found {
		move := moveRecord(n.Extent, r.extent(target, n.Extent.BodyBytes))
		for commands++; r.mustDo(move).Id != 0; commands++ {
		}
	}
	assert.Equal(t, 72, commands)
	assert.Equal(t, live, r.volume(target).LiveBytes)
	r.mustDo(dropVolume(1, 1))
}

func TestLiveRecords_ReadsNoRowsOfOtherVolumes(t *testing.T) {
	r := newRig(t)
	r.load(500, func(i int) *messages.Command { return r.put(fmt.Sprint("/", i), 1) })
	r.mustDo(r.putInto(3, "/cache/x", 1))
	r.ix.visited = 0
	found := r.liveRecords(3)
	require.Len(t, found, 1)
	assert.Equal(t, "/cache/x", found[0].Path)
	assert.Less(t, r.ix.visited, 5)
}

func TestBackupPin_KeepsExactlyTheVolumesThatItsSnapshotMayReferTo(t *testing.T) {
	r := newRig(t)
	r.mustDo(withSettings(settings.Defaults()))
	filled := func(path string) uint64 {
		id := r.mustDo(createVolume(model.TierCritical, "n-1")).Id
		r.mustDo(putFile(&messages.PutFile{File: file(path, 10), Extents: r.extents(id, 10)}))
		r.retired(id)
		return id
	}
	dead, live := filled("/dead"), filled("/live")
	r.mustDo(deleteFile("/dead", nil))
	pin := r.mustDo(setPin(&messages.SetPin{})).Id
	during := filled("/during")
	r.mustDo(setPin(&messages.SetPin{Id: pin, Snapshot: r.index}))
	after := filled("/after")
	for _, path := range []string{"/live", "/during", "/after"} {
		r.mustDo(deleteFile(path, nil))
	}
	r.mustDo(dropVolume(dead, 1))
	r.mustDo(dropVolume(after, 1))
	r.mustDo(setPin(&messages.SetPin{Id: pin})) // a late renewal does not shorten it
	r.mustDo(dated(1<<50, r.expire(24*time.Hour-time.Second)))
	r.refuses(model.CodeConflict, dropVolume(live, 1))
	r.refuses(model.CodeConflict, dropVolume(during, 1))

	later := r.mustDo(setPin(&messages.SetPin{})).Id
	r.pass(time.Second)
	r.mustDo(dropVolume(live, 1)) // a later backup does not inherit it
	r.mustDo(setPin(&messages.SetPin{Id: later, Release: true}))
	r.refuses(model.CodeNotFound, setPin(&messages.SetPin{Id: later, Release: true}))

	r.mustDo(setPin(&messages.SetPin{}))
	r.pass(3 * time.Minute)
	assert.Empty(t, r.c.Cluster().Pins, "the pin of a backup that was never completed expires soon")
}

func TestVolume_CountsEachLiveRecordOnce(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/a", 10, 20))
	r.mustDo(r.put("/b", 10))
	r.mustDo(r.copyOf("/a", "/copy"))
	assert.EqualValues(t, 3, r.volume(1).GetLiveRecords())
	r.mustDo(deleteFile("/a", nil))
	r.mustDo(deleteFile("/b", nil))
	assert.EqualValues(t, 2, r.volume(1).GetLiveRecords(), "those of the copy")
}
