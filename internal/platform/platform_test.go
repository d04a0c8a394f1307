package platform

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLock_ExcludesOtherLocksUntilCloseButNoReads(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte("content"), 0o600))
	holder, err := os.Open(path)
	require.NoError(t, err)
	other, err := os.Open(path)
	require.NoError(t, err)
	defer other.Close()

	require.NoError(t, Lock(holder))
	require.True(t, IsLocked(other))
	locked, err := TryLock(other)
	require.NoError(t, err)
	require.False(t, locked)
	_, err = os.ReadFile(path)
	require.NoError(t, err)

	require.NoError(t, holder.Close())
	locked, err = TryLock(other)
	require.NoError(t, err)
	require.True(t, locked)
}

func TestCheckRootMayWrite_NamesTheOwner(t *testing.T) {
	name := filepath.Join(t.TempDir(), "node.yaml")
	require.NoError(t, CheckRootMayWrite(name))
	require.NoError(t, os.WriteFile(name, nil, 0o600))
	require.NoError(t, CheckRootMayWrite(name))
	if os.Chown(name, 54321, 54321) == nil { // only root can, and only root is checked
		require.ErrorContains(t, CheckRootMayWrite(name), "sudo -u '#54321'")
	}
}
