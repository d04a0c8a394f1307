package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

func TestNewestIntact_SkipsASnapshotWhoseRowsHaveAnotherHash(t *testing.T) {
	fs, ix, rows := vfs.NewMemFS(1), kv.NewIndex(), []kv.Pair{{Key: "a", Value: "0000000000000005"}}
	for _, dir := range []string{"tmp", "snapshots"} {
		require.NoError(t, fs.MkdirAll(dir))
	}
	ix.Load(rows)
	for index, hash := range map[uint64][]byte{5: catalog.New(ix).StateHash(), 6: make([]byte, 16)} {
		out, err := snapshot.Create(fs, snapshot.Meta{Index: index, Term: 1, StateHash: hash})
		require.NoError(t, err)
		require.NoError(t, out.WriteChunk(rows))
		require.NoError(t, out.Finish())
	}
	meta, found := newestIntact(fs)
	assert.True(t, found)
	assert.EqualValues(t, 5, meta.Index)
}
