package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

func TestGiveUpLog_DeletesOnlyThePreviousLogOfARoutineRemoval(t *testing.T) {
	fs := vfs.NewMemFS(1)
	dir, err := datadir.Open(fs, entropy(7), false)
	require.NoError(t, err)
	giveUp := func(seed byte, reason, segment string) string {
		f, err := fs.Create(segment)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		require.NoError(t, dir.UpdateNode(func(n *datadir.NodeFile) { n.GaveUpLog = reason }))
		gaveUp, err := GiveUpLog(dir, nil, entropy(seed))
		require.NoError(t, err)
		return gaveUp.Aside + "/" + segment
	}
	exists := func(name string) bool { _, err := fs.Stat(name); return err == nil }

	forked := giveUp(8, "it has lost entries", "log/1.wal")
	first := giveUp(9, datadir.RemovedFromLog, "log/2.wal")
	second := giveUp(10, datadir.RemovedFromLog, "log/3.wal")
	assert.True(t, exists(forked), "this log may have entries that no other has")
	assert.False(t, exists(first))
	assert.True(t, exists(second))
}
