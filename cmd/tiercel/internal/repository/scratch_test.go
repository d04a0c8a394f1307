package repository

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestScratch_IsOpenedOnceAndRemovedByClose(t *testing.T) {
	r := emptyShelf(t).repository()
	require.NoError(t, r.openScratch())
	first := r.scratch
	require.NoError(t, r.openScratch())
	assert.Same(t, first, r.scratch)
	r.Close()
	assert.NoDirExists(t, first.dir)
}

func TestScratch_OfAnotherProcessIsRemovedOnlyIfItIsAbandoned(t *testing.T) {
	// Each function changes an unlocked directory, and reports whether it is still abandoned.
	for name, change := range map[string]func(t *testing.T, dir string) bool{
		"its process was killed": func(*testing.T, string) bool { return true },
		"its process is starting": func(t *testing.T, dir string) bool {
			require.NoError(t, os.Chtimes(dir, time.Time{}, time.Now()))
			return false
		},
		"its process is running": func(t *testing.T, dir string) bool {
			lock, err := vfs.Default.Lock(filepath.Join(dir, "LOCK"))
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, lock.Close()) })
			return false
		},
		"it is a link to another directory": func(t *testing.T, dir string) bool {
			require.NoError(t, os.Remove(dir))
			require.NoError(t, os.Symlink(t.TempDir(), dir))
			return false
		},
		"it belongs to another user": func(_ *testing.T, dir string) bool {
			return os.Chown(dir, os.Getuid()+1, -1) != nil // only root can give it away
		},
	} {
		later := time.Now().Add(24 * time.Hour)
		runWithFakeClock(t, name, func(t *testing.T) {
			time.Sleep(time.Until(later))
			t.Setenv("TMPDIR", t.TempDir())
			dir, err := os.MkdirTemp("", scratchPattern)
			require.NoError(t, err)
			abandoned := change(t, dir)
			removeAbandoned()
			_, err = os.Lstat(dir)
			assert.Equal(t, abandoned, errors.Is(err, fs.ErrNotExist))
		})
	}
	unowned, err := fstest.MapFS{"dir": {Mode: fs.ModeDir}}.Stat("dir")
	require.NoError(t, err)
	assert.False(t, ownedBySelf(unowned), "the file system has no owners")
}

func TestScratch_EndsAScanAtTheFirstError(t *testing.T) {
	disk := vfs.NewMem()
	s := memoryScratch(t, disk)
	s.set("ea", fileAt("/a"))
	s.set("eb", fileAt("/b"))
	fail := func(e *messages.BackupEntry) error { return errors.New(e.Path) }
	assert.EqualError(t, each(s, "e", fail), "/a")

	require.NoError(t, s.db.Flush())
	names, err := disk.List("")
	require.NoError(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			f, err := disk.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
			require.NoError(t, err)
			_, err = f.WriteAt([]byte("damaged"), 0)
			require.NoError(t, errors.Join(err, f.Close()))
		}
	}
	assert.ErrorContains(t, each(s, "e", fail), "checksum", "a damaged database does not look empty")
}
