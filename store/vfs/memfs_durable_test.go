package vfs_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/store/vfs"
)

func TestMemFS_DurableBytesEndAtTheFirstByteThatAPowerLossMayChange(t *testing.T) {
	m := vfs.NewMemFS(1)
	f, err := m.Create("a")
	require.NoError(t, err)
	write := func(text string, at int64) {
		_, err := f.WriteAt([]byte(text), at)
		require.NoError(t, err)
	}
	write("abcd", 0)
	require.NoError(t, f.Sync())
	assert.Zero(t, m.DurableBytes("a"), "the directory is not synced")
	require.NoError(t, m.SyncDir("."))
	write("ef", 4)
	assert.EqualValues(t, 4, m.DurableBytes("a"))
	require.NoError(t, f.Sync())
	assert.EqualValues(t, 6, m.DurableBytes("a"))

	write("X", 2)
	m.FailNextSync("a", 1)
	require.Error(t, f.Sync())
	require.NoError(t, f.Sync())
	content, err := vfs.ReadFile(m.Durable("."), "a", 100)
	require.NoError(t, err)
	assert.Equal(t, "ab", string(content), "a later sync does not save what a failed one has lost")
}
