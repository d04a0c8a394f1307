package volume

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

// meddle is what somebody does to the files of a volume that is in use.
type meddle func(t *testing.T, fsys vfs.FS, id model.VolumeID)

func deleteVol(t *testing.T, fsys vfs.FS, id model.VolumeID) {
	require.NoError(t, fsys.Remove(volName(model.TierCritical, id)))
}

func deleteBoth(t *testing.T, fsys vfs.FS, id model.VolumeID) {
	deleteVol(t, fsys, id)
	require.NoError(t, fsys.Remove(metaName(model.TierCritical, id)))
}

func replaceVol(t *testing.T, fsys vfs.FS, id model.VolumeID) {
	storetest.Put(t, fsys, "tmp/other", string(make([]byte, 1<<20)))
	require.NoError(t, fsys.Rename("tmp/other", volName(model.TierCritical, id)))
}

func TestVolume_NothingIsAcknowledgedIntoAFileThatIsGone(t *testing.T) {
	for name, change := range map[string]meddle{
		"deleted": deleteVol, "deleted with its meta": deleteBoth, "replaced": replaceVol,
	} {
		for _, sync := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
					v := openVolumes(t, fsys)
					w, err := v.Create(model.TierCritical, 9, 1, 1, model.Fragment{})
					require.NoError(t, err)
					recs := records(10, 100_000, 7)
					placed := mustAppend(t, w, recs[:2])
					change(t, fsys, 9)
					more, err := w.AppendBatch(recs[2:], sync)
					require.NoError(t, err)
					_, err = v.RestoreFiles(9)
					require.NoError(t, err)
					assertReadable(t, v, 9, recs, append(placed, more...))
					require.NoError(t, v.Close())
					assertReadable(t, openVolumes(t, fsys), 9, recs, append(placed, more...))
				})
			})
		}
	}
}

func TestVolume_ACutFileTakesNothingBehindTheHole(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		v := openVolumes(t, fsys)
		w, err := v.Create(model.TierCritical, 9, 1, 1, model.Fragment{})
		require.NoError(t, err)
		mustAppend(t, w, records(1000))
		storetest.CutFile(t, fsys, volName(model.TierCritical, 9), 100)
		_, err = w.AppendBatch(records(10), true)
		storetest.AssertCode(t, model.CodeUnavailable, err, "cut")
		missing, err := v.MissingFiles(10)
		require.NoError(t, err)
		require.Equal(t, []model.VolumeID{9}, missing)
		_, err = v.RestoreFiles(9)
		storetest.AssertCode(t, model.CodeCorrupt, err)
		state, _ := v.State(9)
		assert.NotEmpty(t, state.Damage)
	})
}

// sealedVolumes are some that nobody has open.
func sealedVolumes(t *testing.T, v *Store, ids ...model.VolumeID) (recs []Record, placed map[model.VolumeID][]Placed) {
	recs, placed = records(10, 100), map[model.VolumeID][]Placed{}
	for _, id := range ids {
		w, err := v.Create(model.TierCritical, id, 1, 1, model.Fragment{})
		require.NoError(t, err)
		placed[id] = mustAppend(t, w, recs)
		_, err = v.Fence(id)
		require.NoError(t, err)
		_, err = v.Seal(id, w.End())
		require.NoError(t, err)
	}
	return recs, placed
}

func TestVolume_ALookFindsWhichCopiesHaveLostTheirFiles(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		v := openVolumes(t, fsys)
		recs, placed := sealedVolumes(t, v, 1, 2, 3, 4, 5)
		_, err := readBack(v, 4, placed[4][0], 0, 1) // keeps its file open
		require.NoError(t, err)
		deleteBoth(t, fsys, 2)
		deleteBoth(t, fsys, 4)
		require.NoError(t, fsys.Remove(metaName(model.TierCritical, 5)))
		var found []model.VolumeID
		for range 3 { // two copies at a time, all of them in three looks
			missing, err := v.MissingFiles(2)
			require.NoError(t, err)
			found = append(found, missing...)
		}
		assert.Equal(t, []model.VolumeID{2, 4, 5}, found)

		_, err = v.RestoreFiles(2)
		storetest.AssertCode(t, model.CodeCorrupt, err)
		state, here := v.State(2)
		assert.True(t, here, "it is still reported, so that it is made anew")
		assert.True(t, state.Broken)
		assert.NotEmpty(t, state.Damage)
		assert.EqualValues(t, 1, state.ReplicaGen)
		mustRestore(t, v, 4)
		mustRestore(t, v, 5)
		missing, err := v.MissingFiles(10)
		require.NoError(t, err)
		assert.Empty(t, missing, "each is found once")
		require.NoError(t, v.Close())
		again := openVolumes(t, fsys)
		for _, id := range []model.VolumeID{1, 3, 4, 5} {
			assertReadable(t, again, id, recs, placed[id])
			state, _ := again.State(id)
			assert.True(t, state.Sealed)
			assert.Empty(t, state.Damage)
		}
	})
}

// mustRestore puts back the files of a copy that lacks some.
func mustRestore(t *testing.T, v *Store, id model.VolumeID) {
	t.Helper()
	restored, err := v.RestoreFiles(id)
	require.NoError(t, err)
	assert.True(t, restored)
}

func TestVolume_ADroppedCopyIsNotPutBack(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	v := openVolumes(t, fsys)
	sealedVolumes(t, v, 1)
	require.NoError(t, v.Drop(1, 1))
	restored, err := v.RestoreFiles(1)
	require.NoError(t, err)
	assert.False(t, restored)
	_, err = fsys.Stat(volName(model.TierCritical, 1))
	assert.ErrorIs(t, err, fs.ErrNotExist)
}

func TestVolume_ACheckOfACopyWithoutItsFileFindsDamage(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	v := openVolumes(t, fsys)
	sealedVolumes(t, v, 1)
	deleteVol(t, fsys, 1)
	_, err := v.OpenCheck(1)
	storetest.AssertCode(t, model.CodeCorrupt, err)
}

func TestVolume_WithoutTheirDirectoryNoCopyIsCalledDamaged(t *testing.T) {
	dir := t.TempDir()
	fsys, err := vfs.NewDirFS(dir)
	require.NoError(t, err)
	v := openVolumes(t, fsys)
	sealedVolumes(t, v, 1)
	require.NoError(t, os.Rename(filepath.Join(dir, files.VolumesDir), filepath.Join(dir, "elsewhere")))
	missing, err := v.MissingFiles(10)
	storetest.AssertCode(t, model.CodeUnavailable, err, "unmounted")
	assert.Empty(t, missing)
}

func TestVolume_AnOpenCopyThatLostBytesRejectsAppendsAndCanBeReplaced(t *testing.T) {
	for _, tc := range []struct {
		name            string
		keptBytes       uint64
		removed, broken bool
	}{
		{name: "emptied", broken: true},
		{name: "emptied and removed", removed: true, broken: true},
		{name: "cut in the header", keptBytes: DataStart - 1, broken: true},
		{name: "cut after the header", keptBytes: DataStart},
		{name: "cut in a record", keptBytes: DataStart + 500},
	} {
		t.Run(tc.name, func(t *testing.T) {
			storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
				v, name, recs := openVolumes(t, fsys), volName(model.TierCritical, 9), records(1000)
				w, err := v.Create(model.TierCritical, 9, 1, 1, model.Fragment{})
				require.NoError(t, err)
				placed := mustAppend(t, w, recs)
				intact := []byte(storetest.Content(t, fsys, name))
				storetest.CutFile(t, fsys, name, int64(w.End()-tc.keptBytes))
				if tc.removed {
					deleteBoth(t, fsys, 9)
				}
				_, err = v.RestoreFiles(9)
				storetest.AssertCode(t, model.CodeCorrupt, err)
				_, err = w.AppendBatch(records(10), true)
				assert.Error(t, err, "the append reuses the offset of an acknowledged record")

				state, _ := v.State(9)
				require.Equal(t, tc.broken, state.Broken)
				if !tc.broken {
					_, err = v.Fence(9)
					require.NoError(t, err)
				}
				r, err := v.Replace(model.TierCritical, 9, 1, 2, model.Fragment{})
				require.NoError(t, err)
				require.NoError(t, r.Fill(DataStart, intact[DataStart:]))
				_, err = r.Finish(nil, state.Damage)
				require.NoError(t, err)
				assertReadable(t, v, 9, recs, placed)
			})
		})
	}
}
