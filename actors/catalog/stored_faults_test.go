package catalog

import (
	"syscall"
	"testing"
	"time"

	pebblefs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
)

// faultyStore creates indexes in memory that fail on demand.
type faultyStore struct {
	kv.Memory
	failReads bool
	flushErr  error // from the wait for a flush
	err       error // of the index
	flushes   int
}

func (s *faultyStore) Create(fill func(kv.Stored) error) error {
	return fill(&faultyIndex{kv.NewIndex(), s})
}

type faultyIndex struct {
	kv.Stored
	store *faultyStore
}

func (s *faultyStore) read() {
	if s.failReads {
		s.err = syscall.EIO
		panic(kv.Failure{Err: syscall.EIO})
	}
}

func (x *faultyIndex) Get(key string) (string, bool) {
	x.store.read()
	return x.Stored.Get(key)
}

func (x *faultyIndex) Snapshot() kv.View { return faultyView{x.Stored.Snapshot(), x.store} }

type faultyView struct {
	kv.View
	store *faultyStore
}

func (v faultyView) Get(key string) (string, bool) {
	v.store.read()
	return v.View.Get(key)
}

func (x *faultyIndex) Flush() func() error {
	x.store.flushes++
	return func() error { return x.store.flushErr }
}

func (x *faultyIndex) Err() error { return x.store.err }

func withFaultyStore(t *testing.T) (*member, *faultyStore) {
	m, store := newRig(t, 1, 0).members[0], &faultyStore{}
	m.indexes = func() kv.Store { return store }
	m.node.Restart()
	m.catchUp()
	return m, store
}

func TestIndex_IsFlushedAfterItsBuildAndBeforeASnapshotIsComplete(t *testing.T) {
	m, store := withFaultyStore(t)
	require.Equal(t, 1, store.flushes, "a crash would repeat the build")
	store.flushErr = syscall.EIO
	require.NotNil(t, m.snapshot().Error, "the snapshot did not wait for the index")
	require.True(t, snapshot.Gone(m.node.FS(), m.rig.last()), "the snapshot is ahead of the index")
}

func TestIndex_AFailedDirectLookupGivesNoAnswerAndStopsTheNode(t *testing.T) {
	m, store := withFaultyStore(t)
	stat := &messages.Stat{Tenant: "t", Path: "/a"}
	m.direct.SetReadIndex(m.rig.last())
	require.NotNil(t, m.direct.Stat(stat))
	store.failReads = true
	require.Nil(t, m.direct.Stat(stat))
	m.ask(&messages.HurrySnapshot{}) // it does not touch the index
	m.rig.until("the node continues", func() bool { return !m.node.Up() })
	assert.ErrorIs(t, m.node.Halted(), syscall.EIO)
}

func TestIndex_ThatDiffersFromTheSnapshotAtItsEntryIsRebuilt(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0].onDisk(pebblefs.NewMem())
	r.sessions(1)
	m.catchUp()
	stored := m.indexes
	r.entries[len(r.entries)-1].Data = nil // another history of the same length
	m.indexes = nil
	m.node.Restart()
	m.catchUp()
	m.snapshot()
	want := m.status().StateHash
	m.indexes = stored
	m.node.Restart()
	require.Equal(t, r.last(), m.where())
	assert.Equal(t, want, m.status().StateHash, "the rows of another history are in use")
}

func TestIndex_KeepsTheTermAndTheVotersOfItsLastEntry(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0].onDisk(pebblefs.NewMem())
	m.catchUp()
	taken := m.snapshot()
	change, err := proto.Marshal(&raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{
		{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: proto.Uint64(2)},
	}})
	require.NoError(t, err)
	r.entries = append(r.entries, &messages.LogEntry{
		Index: r.last() + 1, Term: 3, Kind: uint32(raftpb.EntryConfChangeV2), Data: change,
	})
	m.catchUp()
	m.node.Restart()
	require.Equal(t, r.last(), m.where())
	loaded, _ := answer[*messages.CatalogLoaded](m)
	conf := &raftpb.ConfState{}
	require.NoError(t, proto.Unmarshal(loaded.AppliedConfState, conf))
	assert.Equal(t, []uint64{1, 2}, conf.Voters, "the voters are outdated")
	assert.Equal(t, []uint64{2, 3}, []uint64{loaded.Term, loaded.AppliedTerm})
	assert.Equal(t, taken.ConfState, loaded.ConfState)
}

func TestIndex_OfASnapshotThatTheLogOvertookIsRemoved(t *testing.T) {
	r, fs := newRig(t, 1, 1), pebblefs.NewMem()
	leader, m := r.members[0], r.members[1].onDisk(fs)
	for round := range 2 {
		r.sessions(10)
		leader.catchUp()
		taken := leader.snapshot()
		next := m.where() + 1
		m.ask(&messages.InstallSnapshot{Node: "n-1", Index: taken.Index, Term: taken.Term})
		if round == 1 {
			m.feed(next, r.last())
		}
		r.until("it is not installed", func() bool { _, ok := answer[*messages.SnapshotInstalled](m); return ok })
	}
	r.world.Run(time.Second)
	names, err := fs.List("index")
	require.NoError(t, err)
	assert.Equal(t, []string{"1"}, names)
}
