package removals

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

type excluded = map[model.NodeID]bool

func open(t *testing.T, dir string, self model.NodeID, generation uint64) (*List, excluded) {
	out := excluded{}
	l, err := Open(Config{
		DataDir: dir, Exclude: func(node model.NodeID) { out[node] = true },
		Identity: func() datadir.NodeFile { return datadir.NodeFile{NodeID: self, Generation: generation} },
	})
	require.NoError(t, err)
	return l, out
}

func TestOpen_ExcludesTheStoredNodesWithoutACatalog(t *testing.T) {
	conf, err := proto.Marshal(&raftpb.ConfState{Voters: []uint64{1, 2}})
	require.NoError(t, err)
	dir, left := t.TempDir(), messages.WorkerState_LEFT
	l, _ := open(t, dir, "self", 1)
	l.add(removedIn(&messages.ClusterStatusReply{
		Cluster: &messages.ClusterRow{Generation: 1}, ConfState: conf, WorkerNodes: []string{"member", "voter", "left"},
		Workers: []*messages.WorkerRow{{RaftId: 1}, {RaftId: 2, State: left}, {RaftId: 3, State: left}},
	}))
	require.NoError(t, l.save())

	_, out := open(t, dir, "self", 1)
	assert.Equal(t, excluded{"left": true}, out, "a voter may have to commit its replacement")
	_, out = open(t, dir, "self", 2)
	assert.Equal(t, excluded{"left": true, "voter": true}, out, "after a takeover")
	_, out = open(t, dir, "new id", 2)
	assert.Empty(t, out)
}

func TestServe_ExcludesButDoesNotConfirmIfTheDiskFails(t *testing.T) {
	dir := t.TempDir()
	l, out := open(t, dir, "self", 1)
	require.NoError(t, os.Mkdir(l.path, 0o700))
	_, err := l.Serve(t.Context(), "peer", []byte(`{"left": 0, "self": 0}`))
	require.Error(t, err)
	assert.Equal(t, excluded{"left": true}, out)
}
