package snapshot

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

func TestWritePiece_RemovesTheAbandonedDownloadsOfOlderSnapshots(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	require.NoError(t, fsys.MkdirAll(files.TmpDir))
	other, err := fsys.Create(path.Join(files.TmpDir, "another"))
	require.NoError(t, err)
	require.NoError(t, other.Close())
	for _, index := range []uint64{9, 16, 100} {
		require.NoError(t, WritePiece(fsys, index, 0, []byte("piece")))
	}
	names, err := fsys.List(files.TmpDir)
	require.NoError(t, err)
	require.Equal(t, []string{"another", path.Base(fetchedName(100))}, names)
}
