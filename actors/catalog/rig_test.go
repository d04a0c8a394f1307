package catalog

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

// rig is catalogs in a simulated world. The test plays the log of each.
type rig struct {
	t       *testing.T
	world   *sim.World
	members []*member
	entries []*messages.LogEntry // the log, from snapshot.FirstIndex+1 on
}

// member is one node with a catalog.
type member struct {
	rig      *rig
	node     *sim.Node
	joined   bool
	direct   Direct
	indexes  func() kv.Store
	raftID   uint64
	received []proto.Message // by its log, its coordinator, and the actor that sends the test's requests
}

type actorFunc func(ctx *runtime.Context, msg any)

func (f actorFunc) Receive(ctx *runtime.Context, msg any) { f(ctx, msg) }

// newRig starts a node with the initial snapshot of a new cluster, and other nodes that are empty.
func newRig(t *testing.T, seed uint64, others int) *rig {
	r := &rig{t: t, world: sim.NewWorld(seed, sim.Options{})}
	conf, err := messages.MarshalDeterministic(&raftpb.ConfState{Voters: []uint64{1}})
	require.NoError(t, err)
	for i := range 1 + others {
		fs := vfs.NewMemFS(seed<<8 + uint64(i))
		for _, dir := range []string{"tmp", "snapshots"} {
			require.NoError(t, fs.MkdirAll(dir))
		}
		if i == 0 {
			out, err := snapshot.Create(fs, snapshot.Meta{Index: snapshot.FirstIndex, Term: 1, Conf: conf})
			require.NoError(t, err)
			require.NoError(t, out.Finish())
		}
		m := &member{rig: r, joined: i > 0}
		r.members = append(r.members, m)
		m.node = r.world.AddNode(model.NodeID(fmt.Sprintf("n-%d", i+1)), fs, 1, m.boot)
	}
	r.log(&messages.Command{
		ProposedUnixMs: 1,
		Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{
			ClusterId: "c", ReplicationFactor: 2, ClusterVersion: upgrade.Newest,
		}},
	})
	return r
}

func (m *member) boot(rt runtime.Runtime) error {
	m.received = nil
	listen := func() runtime.Actor {
		return actorFunc(func(_ *runtime.Context, msg any) {
			if x, ok := msg.(proto.Message); ok {
				if _, lifecycle := msg.(interface{ AutoReceiveMessage() }); !lifecycle {
					m.received = append(m.received, x)
				}
			}
		})
	}
	for _, path := range []string{messages.LogPath, messages.CoordinatorPath} {
		if _, err := rt.SpawnRoot(path, listen); err != nil {
			return err
		}
	}
	steps := new(vfs.Sequences[string])
	_, err := rt.SpawnRoot(messages.CatalogPath, func() runtime.Actor {
		return New(Config{
			Knows: upgrade.Newest, ChunkBytes: 100, Steps: steps,
			Joined: m.joined, Direct: &m.direct, Indexes: m.indexes, Takeover: logconf.Takeover{Self: m.raftID},
		})
	})
	return err
}

// log adds a command to the log.
func (r *rig) log(cmd *messages.Command) {
	data, err := messages.MarshalDeterministic(cmd)
	require.NoError(r.t, err)
	r.entries = append(r.entries, &messages.LogEntry{
		Index: uint64(len(r.entries)) + snapshot.FirstIndex + 1, Term: 2, Data: data,
	})
}

// sessions logs as many commands, each of which leaves a row.
func (r *rig) sessions(n int) {
	for range n {
		r.log(&messages.Command{
			Kind: &messages.Command_OpenSession{OpenSession: &messages.OpenSession{
				Node: fmt.Sprintf("g-%d", len(r.entries)), Incarnation: 1,
			}},
		})
	}
}

func (r *rig) last() uint64 { return uint64(len(r.entries)) + snapshot.FirstIndex }

// ask sends the catalog a message as its log does, which hears the answer.
func (m *member) ask(msg proto.Message) {
	host := m.node.Runtime().(runtime.Host)
	host.System().Root.RequestWithCustomSender(host.Local(messages.CatalogPath), msg, host.Local(messages.LogPath))
}

// feed hands over the entries from one index to another.
func (m *member) feed(from, to uint64) {
	m.ask(&messages.ApplyEntries{Term: 2, Entries: m.rig.entries[from-snapshot.FirstIndex-1 : to-snapshot.FirstIndex]})
}

// catchUp feeds everything that the catalog lacks and waits until it is applied.
func (m *member) catchUp() {
	m.rig.t.Helper()
	m.feed(m.where()+1, m.rig.last())
	m.rig.until("it does not apply", func() bool {
		a, _ := answer[*messages.EntriesApplied](m)
		return a.GetApplied() == m.rig.last()
	})
}

// where asks the catalog for its applied index.
func (m *member) where() uint64 {
	m.rig.t.Helper()
	m.received = nil
	m.ask(&messages.AttachCatalog{})
	m.rig.until("it does not load", func() bool { _, ok := answer[*messages.CatalogLoaded](m); return ok })
	loaded, _ := answer[*messages.CatalogLoaded](m)
	return loaded.Applied
}

// status is the state at or above an index; nil: no answer yet.
func (m *member) status() *messages.ClusterStatusReply {
	m.rig.t.Helper()
	m.received = nil
	m.ask(lookup(0))
	m.rig.until("no answer", func() bool { _, ok := answer[*messages.LookupReply](m); return ok })
	reply, _ := answer[*messages.LookupReply](m)
	return reply.Answers[0].GetStatus()
}

func lookup(least uint64) *messages.Lookup {
	return &messages.Lookup{
		Header: &messages.Header{Request: least}, MinApplied: least,
		Items: []*messages.LookupItem{{Kind: &messages.LookupItem_Status{Status: &messages.ClusterStatus{}}}},
	}
}

// snapshot has one taken and returns what the log hears.
func (m *member) snapshot() *messages.SnapshotTaken {
	m.rig.t.Helper()
	m.received = nil
	m.ask(&messages.TakeSnapshot{})
	m.rig.until("no snapshot", func() bool { _, ok := answer[*messages.SnapshotTaken](m); return ok })
	taken, _ := answer[*messages.SnapshotTaken](m)
	return taken
}

func (r *rig) until(what string, cond func() bool) {
	r.t.Helper()
	require.True(r.t, r.world.RunUntil(cond, time.Minute), what)
}

// answer is the newest message of a type that was heard.
func answer[M proto.Message](m *member) (last M, ok bool) {
	for _, x := range m.received {
		if x, is := x.(M); is {
			last, ok = x, true
		}
	}
	return last, ok
}
