package dev

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDisks_AFailedDiskStaysFailedUntilItIsReplaced(t *testing.T) {
	dir := t.TempDir()
	first, err := diskArgs(dir, "node-1", 2)
	require.NoError(t, err)
	require.Len(t, first, 4)
	disk := diskDir(dir, "node-1", 1)
	require.NoError(t, os.WriteFile(disk+"/content", nil, 0o600))

	require.NoError(t, FailDisk(dir, "node-1", 1))
	for _, atLeast := range []int{0, 2} {
		again, err := diskArgs(dir, "node-1", atLeast)
		require.NoError(t, err)
		require.Equal(t, first, again)
		require.NoDirExists(t, disk)
	}

	require.NoError(t, ReplaceDisk(dir, "node-1", 1))
	require.DirExists(t, disk)
	require.NoFileExists(t, disk+"/content")
	require.ErrorContains(t, ReplaceDisk(dir, "node-1", 3), "does not exist")
}
