package wal

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestWAL_SegmentsThatSomebodyDeletesArePutBack(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		w, _ := openWAL(t, fsys)
		want := logged(1, 100, 1)
		mustLog(t, w, nil, want[:50])
		mustLog(t, w, nil, want[50:90])
		names := segmentNames(t, fsys)
		require.Greater(t, len(names), 1)
		for _, name := range names {
			require.NoError(t, fsys.Remove(files.LogDir+"/"+name))
		}
		for i := 90; i < 100; i++ { // restores the active segment first, then the others one by one
			mustLog(t, w, nil, want[i:i+1])
		}
		assert.Subset(t, segmentNames(t, fsys), names)
		assertLog(t, w, want)
		again, _ := openWAL(t, fsys) // as after a crash
		assertLog(t, again, want)
	})
}

func TestWAL_WithoutItsDirectoryTheLogTakesNothing(t *testing.T) {
	dir := t.TempDir()
	fsys, err := vfs.NewDirFS(dir)
	require.NoError(t, err)
	w, _ := openWAL(t, fsys)
	mustLog(t, w, nil, logged(1, 10, 1))
	require.NoError(t, os.Rename(dir, dir+".moved"))
	t.Cleanup(func() { _ = os.RemoveAll(dir + ".moved") })
	storetest.AssertCode(t, model.CodeInternal, w.Append(nil, logged(11, 11, 1), true))
	storetest.AssertCode(t, model.CodeInternal, w.Append(nil, logged(11, 11, 1), true), "moved")
}
