package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDirFS_NeverWritesIntoADirectoryThatTookItsPath(t *testing.T) {
	root := filepath.Join(t.TempDir(), "mnt", "a")
	_, err := OpenDirFS(root)
	require.ErrorIs(t, err, fs.ErrNotExist)
	d, err := NewDirFS(root)
	require.NoError(t, err)
	f, err := d.Create("old")
	require.NoError(t, err)
	mount, err := d.Mount()
	require.NoError(t, err)
	require.False(t, mount.IsRoot)
	point, err := OpenDirFS(mount.Point)
	require.NoError(t, err)
	above, err := point.Mount()
	require.NoError(t, err)
	require.Equal(t, Mount{Point: mount.Point, IsRoot: true, Device: mount.Device}, above)

	require.NoError(t, os.Rename(root, root+".moved"))
	require.NoError(t, os.Mkdir(root, dirMode))
	require.ErrorIs(t, d.Attached(), ErrDetached)
	require.ErrorIs(t, f.Linked(), ErrUnlinked)
	_, err = d.Create("new")
	require.ErrorIs(t, err, ErrDetached)
	require.NoError(t, d.MkdirAll("dir/below"))
	require.NoError(t, d.Rename("old", "dir/old"))
	entries, err := os.ReadDir(root)
	require.NoError(t, err)
	require.Empty(t, entries)

	require.NoError(t, d.Close())
	_, err = d.Stat("dir/old")
	require.Error(t, err)
	require.NotErrorIs(t, err, fs.ErrNotExist, "a closed file system does not claim that its files are gone")
}
