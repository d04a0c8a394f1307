package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/upgrade"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

func TestNewestIntact_SkipsASnapshotWhoseRowsHaveAnotherHash(t *testing.T) {
	fs, ix, rows := withSnapshotDirs(t), kv.NewIndex(), []kv.Pair{{Key: "a", Value: "0000000000000005"}}
	ix.Load(rows)
	for index, hash := range map[uint64][]byte{5: catalog.New(ix).StateHash(), 6: make([]byte, 16)} {
		out, err := snapshot.Create(fs, snapshot.Meta{Index: index, Term: 1, StateHash: hash})
		require.NoError(t, err)
		require.NoError(t, out.WriteChunk(rows))
		require.NoError(t, out.Finish())
	}
	meta, found, err := newestIntactSnapshot(fs)
	require.NoError(t, err)
	assert.True(t, found)
	assert.EqualValues(t, 5, meta.Index)
}

func TestReadLog_RefusesTheSnapshotOfANewerProgram(t *testing.T) {
	fs := withSnapshotDirs(t)
	out, err := snapshot.Create(fs, snapshot.Meta{Index: 5, Term: 1, ClusterVersion: upgrade.Newest + 1})
	require.NoError(t, err)
	require.NoError(t, out.Finish())
	_, err = ReadLog("take over", fs, datadir.NodeFile{Joined: true}, true)
	assert.ErrorContains(t, err, "Upgrade this program")
}

func withSnapshotDirs(t *testing.T) vfs.FS {
	fs := vfs.NewMemFS(1)
	for _, dir := range []string{"tmp", "snapshots"} {
		require.NoError(t, fs.MkdirAll(dir))
	}
	return fs
}
