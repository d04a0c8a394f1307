package raftlog

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

const (
	rigTick        = 10 * time.Millisecond
	rigMemoryBytes = 2 << 10
)

// rig is a group of log actors in a simulated world. The test plays the catalog and the
// owner of each.
type rig struct {
	t        *testing.T
	world    *sim.World
	members  []*member
	meant    map[uint64]string // what anybody applied at an index
	proposed uint64
	logged   strings.Builder

	damagedSnapshot uint64 // index of a snapshot that cannot be installed until it is taken again
	damageCode      string // of the error that its installation gives
}

// state is what a played catalog knows.
type state struct {
	applied, term uint64
	conf          *raftpb.ConfState
	proposals     []uint64 // of the commands, in order
}

func (s state) clone() state {
	s.proposals = slices.Clone(s.proposals)
	return s
}

// member is one node; what its disk and its catalog's snapshots hold outlives its crashes.
type member struct {
	readIndex uint64 // for direct lookups
	spared    int    // entries that came decoded

	rig       *rig
	name      string
	id        uint64
	node      *sim.Node
	file      datadir.NodeFile
	wal       *wal.Log // of the newest life of the log actor
	log       *Log
	steps     *vfs.Sequences[string]
	snapshots []state // oldest first
	every     int64   // SnapshotEveryBytes

	index      *state // what its catalog's index has flushed; nil: it starts from the newest snapshot
	rows       uint64
	termStarts []*messages.TermStart // of its cluster row
	keepsIndex bool                  // RebuildIndex changes nothing
	rebuilds   int                   // RebuildIndex requests
	installs   int                   // InstallSnapshot requests

	now      state
	behind   bool // loaded, and has applied nothing since
	mute     bool // applies without saying so
	hurried  int  // how often its catalog was told to hurry
	broken   int  // installations of snapshots that fail
	unheard  int  // questions for and installations of snapshots that are never answered
	received []proto.Message
	leading  *messages.LeadershipChanged
	changes  int                    // how often it was told who leads
	why      *messages.MasterReady  // there is no master
	standby  *messages.StandbyMatch // the newest answer
}

type actorFunc func(ctx *runtime.Context, msg any)

func (f actorFunc) Receive(ctx *runtime.Context, msg any) { f(ctx, msg) }

// newRig starts nodes with the Raft ids 1 to n, of which the first vote and the others
// hold no log yet.
func newRig(t *testing.T, seed uint64, n, voters int, tune ...func(*member)) *rig {
	t.Cleanup(sim.DeterministicRand(seed))
	r := &rig{t: t, meant: make(map[uint64]string)}
	r.world = sim.NewWorld(seed, sim.Options{Log: slog.New(slog.NewTextHandler(&r.logged, nil))})
	conf := &raftpb.ConfState{}
	for id := range uint64(voters) {
		conf.Voters = append(conf.Voters, id+1)
	}
	for id := uint64(1); id <= uint64(n); id++ {
		m := &member{rig: r, name: fmt.Sprintf("n-%d", id), id: id, every: 1 << 40}
		m.file = datadir.NodeFile{ClusterID: "c", RaftID: id, Generation: 1, Joined: id > uint64(voters)}
		if !m.file.Joined {
			m.snapshots = []state{{applied: snapshot.FirstIndex, term: 1, conf: conf}}
		}
		for _, f := range tune {
			f(m)
		}
		r.members = append(r.members, m)
	}
	for _, m := range r.members {
		m.node = r.world.AddNode(model.NodeID(m.name), vfs.NewMemFS(seed<<8+m.id), 1, m.boot)
	}
	return r
}

func (m *member) boot(rt runtime.Runtime) error {
	m.steps = new(vfs.Sequences[string])
	m.wal, m.leading, m.now = nil, nil, state{conf: &raftpb.ConfState{}}
	for _, a := range []struct {
		path string
		make runtime.Producer
	}{
		{messages.NodePath, func() runtime.Actor { return actorFunc(m.owner) }},
		{messages.CatalogPath, func() runtime.Actor { return actorFunc(m.catalog) }},
		{messages.LogPath, func() runtime.Actor { m.log = New(m.config(rt)); return m.log }},
	} {
		if _, err := rt.SpawnRoot(a.path, a.make); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) config(rt runtime.Runtime) Config {
	return Config{
		ReadIndex: func(index uint64) { m.readIndex = index },
		Published: func() uint64 { return m.now.applied },
		RaftID:    m.id, Tick: rigTick, HeartbeatTicks: 10, ElectionTicks: 45, SnapshotEveryBytes: m.every,
		MemoryBytes: rigMemoryBytes, Steps: m.steps,
		OpenWAL:    func() (*wal.Log, *wal.Recovery, error) { return m.open(rt.FS()) },
		Identity:   func() datadir.NodeFile { return m.file },
		MarkLog:    func(uint64, uint64) error { return nil },
		UpdateNode: func(change func(*datadir.NodeFile)) error { change(&m.file); return nil },
	}
}

// open does what the tree does with a data directory.
func (m *member) open(fs vfs.FS) (*wal.Log, *wal.Recovery, error) {
	if m.wal != nil {
		_ = m.wal.Close()
	}
	w, rec, err := wal.Open(fs, wal.Options{SegmentBytes: 1 << 10})
	m.wal = w
	if err != nil || rec.Last != 0 || m.file.Joined {
		return w, rec, err
	}
	if err := w.Reset(snapshot.FirstIndex, 1); err != nil {
		return nil, nil, err
	}
	rec.First, rec.Last, rec.State = w.First(), w.Last(), wal.HardState{Term: 1, Commit: snapshot.FirstIndex}
	return w, rec, nil
}

// owner hears who leads, and the answers to what the test asks.
func (m *member) owner(_ *runtime.Context, msg any) {
	switch x := msg.(type) {
	case *messages.LeadershipChanged:
		m.leading = x
		m.changes++
	case *messages.MasterReady:
		m.why = x
	case *messages.StandbyMatch:
		m.standby = x
	case proto.Message:
		if _, lifecycle := msg.(interface{ AutoReceiveMessage() }); !lifecycle {
			m.received = append(m.received, x)
		}
	}
}

// ask sends a message to the log of this node; answers are heard.
func (m *member) ask(msg proto.Message) {
	host := m.node.Runtime().(runtime.Host)
	host.System().Root.RequestWithCustomSender(host.Local(messages.LogPath), msg, host.Local(messages.NodePath))
}

// propose has the next command logged and returns its number.
func (m *member) propose() uint64 {
	m.rig.proposed++
	m.askToLog(m.rig.proposed, &messages.Command{Proposal: m.rig.proposed})
	return m.rig.proposed
}

// askToLog sends commands with their encodings, as the coordinator does.
func (m *member) askToLog(request uint64, commands ...*messages.Command) {
	p := &messages.Propose{Header: &messages.Header{Request: request}, Commands: commands}
	for _, cmd := range commands {
		data, err := messages.MarshalDeterministic(cmd)
		require.NoError(m.rig.t, err)
		p.Encoded = append(p.Encoded, data)
	}
	m.ask(p)
}

func (m *member) applied(proposal uint64) bool { return slices.Contains(m.now.proposals, proposal) }

func (m *member) leads() bool {
	return m.node.Up() && m.leading != nil && m.leading.Leading && m.leading.OwnTermApplied
}

// restart starts the node again with what its disk kept.
func (m *member) restart(powerLoss bool) {
	m.node.Crash(powerLoss)
	m.node.Restart()
}

// until runs the world to a condition.
func (r *rig) until(what string, cond func() bool) {
	r.t.Helper()
	require.True(r.t, r.world.RunUntil(cond, time.Minute), what)
}

// leader waits for one.
func (r *rig) leader() *member {
	r.t.Helper()
	var found *member
	r.until("nobody leads", func() bool {
		for _, m := range r.members {
			if m.leads() {
				found = m
			}
		}
		return found != nil
	})
	return found
}

// command commits a command through the current leader and returns its number.
func (r *rig) command() uint64 {
	r.t.Helper()
	for range 20 {
		m := r.leader()
		n := m.propose()
		if r.world.RunUntil(func() bool { return m.applied(n) }, time.Second) {
			return n
		}
	}
	require.Fail(r.t, "no command gets into the log")
	return 0
}

// answerLeader is the newest message of a type that a node heard.
func answerLeader[M proto.Message](m *member) (last M, ok bool) {
	for _, x := range m.received {
		if x, is := x.(M); is {
			last, ok = x, true
		}
	}
	return last, ok
}
