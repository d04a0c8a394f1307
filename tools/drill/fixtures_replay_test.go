package drill

import (
	"encoding/hex"
	"fmt"
	stdmaps "maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// tablesWithoutRows says why the current fixture never has a row in a table.
var tablesWithoutRows = map[string]string{
	"E/": "it needs an aborted upload with thousands of parts",
	"F/": "it needs a deleted release with thousands of files",
	"g/": "it needs a deleted file with hundreds of extents",
	"q/": "only a recovered cluster has rows, and its log does not begin with an empty catalog",
}

func TestFixtures_TheRulesComputeTheRecordedStatesFromTheLog(t *testing.T) {
	eachFixture(t, func(t *testing.T, f *fixture) {
		entries := 0
		f.replay(func(index uint64, cmd *messages.Command, hash string, _ kv.Index) {
			require.Equal(t, f.StateHashes[index], hash, "entry %d gives another state than in this format. "+
				"A changed rule needs a version gate; see docs/howto/format.md.\n%.1000v", index, cmd)
			entries++
		})
		assert.Len(t, f.StateHashes, entries)
	})
}

func TestFixtures_TheCurrentOneUsesEveryTable(t *testing.T) {
	dir := filepath.Join(fixturesDir, currentFixture)
	if *updateFixture {
		writeFixture(t, dir)
	}
	require.DirExists(t, dir, "run 'make fixtures'")
	var unused []string
	for first := range 128 {
		if prefix := fmt.Sprintf("%c/", first); table.Known(prefix) {
			unused = append(unused, prefix)
		}
	}
	unpackFixture(t, dir).replay(func(_ uint64, _ *messages.Command, _ string, rows kv.Index) {
		unused = slices.DeleteFunc(unused, func(prefix string) (used bool) {
			rows.Ascend(prefix, func(key, _ string) bool { used = strings.HasPrefix(key, prefix); return false })
			return used
		})
	})
	assert.Equal(t, slices.Sorted(stdmaps.Keys(tablesWithoutRows)), unused,
		"the tables that never have a row; use a new table in fixtures_features_test.go, and run 'make fixtures'")
}

// replay applies the whole log of the first node to an empty catalog, and calls after for each entry. The node's
// snapshots and the catalog backup must have the states of their entries.
func (f *fixture) replay(after func(index uint64, cmd *messages.Command, hash string, rows kv.Index)) {
	t := f.t
	root, err := vfs.OpenDirFS(f.dir)
	require.NoError(t, err)
	defer root.Close()
	node, err := vfs.OpenDirFS(f.path("node-1"))
	require.NoError(t, err)
	defer node.Close()
	log, bounds, err := wal.Open(node, wal.Options{ReadOnly: true, Verify: true})
	require.NoError(t, err)
	defer log.Close()

	rows, hashes := kv.NewIndex(), map[uint64][]byte{}
	c := catalog.New(rows)
	for index := bounds.First; index <= bounds.Last; index++ {
		entries, err := log.Entries(index, index+1, 0)
		require.NoError(t, err)
		cmd := &messages.Command{}
		if e := entries[0]; raftpb.EntryType(e.Kind) != raftpb.EntryType_EntryNormal || len(e.Data) == 0 {
			err = c.Advance(index)
		} else if err = proto.Unmarshal(e.Data, cmd); err == nil {
			_, err = c.Apply(index, cmd)
		}
		require.NoError(t, err, "entry %d", index)
		hashes[index] = c.StateHash()
		after(index, cmd, hex.EncodeToString(hashes[index]), rows)
	}
	assert.Empty(t, c.Verify())

	load := func(read func(func([]kv.Pair) error) (snapshot.Meta, error)) {
		var stored table.Hasher
		meta, err := read(stored.Add)
		require.NoError(t, err)
		assert.Equal(t, hashes[meta.Index], meta.StateHash, "the snapshot at entry %d", meta.Index)
		assert.True(t, stored.Matches(meta.StateHash), "the rows of the snapshot at entry %d", meta.Index)
		assert.Less(t, meta.Index, bounds.Last, "no entry follows the snapshot")
	}
	indexes, err := snapshot.List(node)
	require.NoError(t, err)
	for _, index := range indexes {
		load(func(add func([]kv.Pair) error) (snapshot.Meta, error) { return snapshot.Load(node, index, add) })
	}
	load(func(add func([]kv.Pair) error) (snapshot.Meta, error) {
		return snapshot.LoadFile(root, "catalog.backup", add)
	})
}
