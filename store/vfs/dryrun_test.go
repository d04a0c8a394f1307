package vfs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDryRun_ChangesNothingAndSeesTheLocksOfOthers(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "kept"), []byte("content"), 0o600))
	inner, err := NewDirFS(dir)
	require.NoError(t, err)
	defer inner.Close()
	fsys := DryRun(inner)

	for name, open := range map[string]func(string) (File, error){"kept": fsys.Open, "new": fsys.Create} {
		f, err := open(name)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("other"), 0)
		require.NoError(t, err)
		require.NoError(t, f.Truncate(1))
		require.NoError(t, f.Close())
	}
	written, err := ReadFile(fsys, "new", 100)
	require.NoError(t, err)
	assert.Equal(t, "o", string(written), "a temporary file can be read back")
	require.NoError(t, fsys.Rename("kept", "moved"))
	require.NoError(t, fsys.Remove("kept"))
	require.NoError(t, fsys.MkdirAll("tmp"))
	_, err = fsys.List("tmp")
	require.NoError(t, err)
	_, err = fsys.Lock("LOCK")
	require.NoError(t, err)

	names, err := inner.List(".")
	require.NoError(t, err)
	assert.Equal(t, []string{"kept"}, names)
	text, err := ReadFile(inner, "kept", 100)
	require.NoError(t, err)
	assert.Equal(t, "content", string(text))

	lock, err := inner.Lock("LOCK")
	require.NoError(t, err, "the dry run holds no lock")
	defer lock.Close()
	_, err = fsys.Lock("LOCK")
	assert.ErrorIs(t, err, syscall.EWOULDBLOCK)
}
