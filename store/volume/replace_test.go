package volume

import (
	"path"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestReplace_SurvivesACrashAnywhereAndKeepsTheOldCopy(t *testing.T) {
	for name, alongside := range map[string]bool{"quarantined first": false, "fetched alongside it": true} {
		t.Run(name, func(t *testing.T) {
			s := newSource(t)
			s.alongside = alongside
			testReplace(t, s)
		})
	}
}

func testReplace(t *testing.T, s *sealedSource) {
	storetest.CrashSuite{
		Seeds: 8,
		Scenario: func(fsys *vfs.MemFS) any {
			if s.olderCopy(fsys, len(s.bytes), true) != nil {
				return false
			}
			if v, _, err := Open(fsys, Options{}); err == nil {
				_ = s.settle(v)
			}
			return true
		},
		Recover: func(fsys *vfs.MemFS) { _, _, _ = Open(fsys, Options{}) },
		Check: func(t *testing.T, fsys *vfs.MemFS, began any) {
			fsys = s.checkWhole(t, fsys)
			if !began.(bool) {
				return
			}
			old := append([]byte(nil), s.bytes...)
			changeSession(old[DataStart:])
			dir := asideDir(5, 1)
			got, err := vfs.ReadFile(fsys, path.Join(dir, "5.vol"), 1<<20)
			require.NoError(t, err)
			storetest.EqualBytes(t, old, got, "the quarantined copy")
			for _, name := range []string{"5.meta", "reason.txt"} {
				_, err := fsys.Stat(path.Join(dir, name))
				assert.NoError(t, err, name)
			}
		},
	}.Run(t)
}

func TestReplace_ThatIsNotWhatWasSealedChangesNothing(t *testing.T) {
	s := newSource(t)
	fsys := vfs.NewMemFS(3)
	require.NoError(t, s.olderCopy(fsys, len(s.bytes), true))
	v := openVolumes(t, fsys)
	for _, want := range [][]byte{s.digest, nil} {
		r, err := v.Replace(1, 5, 2, 7, model.Fragment{})
		require.NoError(t, err)
		p := append([]byte(nil), s.bytes[DataStart:]...)
		p[300] ^= 1
		require.NoError(t, r.Fill(DataStart, p))
		_, err = r.Finish(want, "a test")
		storetest.AssertCode(t, model.CodeCorrupt, err)
	}
	r, err := v.Replace(1, 5, 2, 2, model.Fragment{})
	require.NoError(t, err)
	require.NoError(t, r.Fill(DataStart, s.bytes[DataStart:]))
	_, err = r.Finish(s.digest, "a test")
	storetest.AssertCode(t, model.CodeConflict, err, "replica generation 3 by now")
	state, _ := v.State(5)
	assert.EqualValues(t, 3, state.ReplicaGen)
	assertReadable(t, v, 5, s.recs[2:], s.placed[2:])
	names, err := fsys.List(files.TmpDir)
	require.NoError(t, err)
	assert.Empty(t, names)
	s.alongside = true
	s.checkWhole(t, fsys)
}

func TestReplace_NeverPairsTheNewContentWithTheMetaOfACopyThatHasLostItsFile(t *testing.T) {
	s := newSource(t)
	s.alongside = true
	storetest.CrashSuite{
		Seeds: 4,
		Scenario: func(fsys *vfs.MemFS) any {
			if s.olderCopy(fsys, len(s.bytes), true) != nil || fsys.Remove(volName(1, 5)) != nil ||
				fsys.SyncDir(files.TierDir(1)) != nil {
				return false
			}
			if v, _, err := Open(fsys, Options{}); err == nil {
				_ = s.replace(v)
			}
			return true
		},
		Recover: func(fsys *vfs.MemFS) { _, _, _ = Open(fsys, Options{}) },
		Check: func(t *testing.T, fsys *vfs.MemFS, began any) {
			if !began.(bool) {
				return
			}
			if state, here := openVolumes(t, fsys).State(5); here && !state.Broken {
				assert.EqualValues(t, 7, state.ReplicaGen, "the new content has the old meta")
			}
			s.checkWhole(t, fsys)
		},
	}.Run(t)
}
