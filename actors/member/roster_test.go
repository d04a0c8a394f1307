package member

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/cluster/roster"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// rosterRig is a world of members and a master that is played by the test.
type rosterRig struct {
	t       *testing.T
	world   *sim.World
	members map[string]*Member
	nodes   map[string]*sim.Node
	greeted int // how often the master's node was asked for peers
	roster  roster.Roster
}

func newRosterRig(t *testing.T, members ...string) *rosterRig {
	w := &rosterRig{
		t: t, world: sim.NewWorld(1, sim.Options{}), members: make(map[string]*Member),
		nodes: make(map[string]*sim.Node),
	}
	master := w.world.Client("m").Runtime()
	_, err := master.SpawnRoot(messages.MemberPath, func() runtime.Actor {
		return scripted(func(ctx *runtime.Context, msg any) {
			if g, ok := msg.(*messages.Greet); ok {
				w.greeted++
				r := &messages.GreetReply{
					Header: messages.ReplyHeader(g.Header), ClusterId: "c", Generation: 1, Node: "m", Address: "m",
					Incarnation: 1, Boot: g.Boot,
				}
				r.Peers, r.Roster = w.roster.After(g.Roster, greetPage)
				ctx.Reply(r)
			}
		})
	})
	require.NoError(t, err)
	for i, name := range members {
		cfg := Config{
			Worker: &messages.WorkerRow{}, Boot: uint64(i + 1), HeartbeatInterval: time.Hour,
			MasterInterval: 100 * time.Millisecond,
			Identity: func() datadir.NodeFile {
				return datadir.NodeFile{
					ClusterID: "c", Generation: 1, RaftID: uint64(i + 1),
				}
			},
			UpdateNode: func(func(*datadir.NodeFile)) error { return nil },
			HoldsLog:   func() (bool, error) { return false, nil },
		}
		w.nodes[name] = w.world.Client(name)
		_, err := w.nodes[name].Runtime().SpawnRoot(messages.MemberPath, func() runtime.Actor {
			m := New(cfg)
			w.members[name] = m
			return m
		})
		require.NoError(t, err)
	}
	w.world.Run(200 * time.Millisecond)
	return w
}

type scripted func(ctx *runtime.Context, msg any)

func (f scripted) Receive(ctx *runtime.Context, msg any) { f(ctx, msg) }

// join lets the log learn of nodes.
func (w *rosterRig) join(from, to int) {
	for i := from; i <= to; i++ {
		w.roster.Put(&messages.Peer{
			Node: fmt.Sprintf("n-%05d", i), Address: fmt.Sprintf("n-%05d", i), Incarnation: 1, RaftId: uint64(i),
			ChangedAt: uint64(i),
		})
	}
}

// message is the master's, with what changed after an index, to some members.
func (w *rosterRig) message(after uint64, to ...string) {
	m := &messages.MasterReady{
		Node: "m", Address: "m", EpochGeneration: 1, EpochTerm: 1, Ready: true,
		Cluster: &messages.ClusterRow{ClusterId: "c"}, Roster: w.roster.Newest(), RosterAfter: after,
	}
	m.Peers, _ = w.roster.After(after, greetPage)
	host := w.world.Node("m").Runtime().(runtime.Host)
	for _, name := range to {
		host.System().Root.Send(host.Peer(model.NodeID(name), messages.MemberPath), m)
	}
}

// words are many of the master that say only how far the log is.
func (w *rosterRig) words(count int, to ...string) {
	for range count {
		w.message(w.roster.Newest(), to...)
		w.world.Run(110 * time.Millisecond)
	}
}

// Found by a drill: workers that hold no log were started together with the only node that
// knew the master, before it could answer. They met each other, and asked nobody else for ever.
func TestMember_AsksAgainWhereItWasSentWhenTheFirstGreetingWasLost(t *testing.T) {
	w := &rosterRig{t: t, world: sim.NewWorld(1, sim.Options{}), members: make(map[string]*Member)}
	spawn := func(name string, boot uint64, join ...string) {
		cfg := Config{
			Worker: &messages.WorkerRow{}, Boot: boot, HeartbeatInterval: time.Hour,
			MasterInterval: 100 * time.Millisecond, Join: join,
			Identity: func() datadir.NodeFile {
				return datadir.NodeFile{ClusterID: "c", Generation: 1, RaftID: boot}
			},
			UpdateNode: func(func(*datadir.NodeFile)) error { return nil },
			HoldsLog:   func() (bool, error) { return false, nil },
		}
		_, err := w.world.Client(name).Runtime().SpawnRoot(messages.MemberPath, func() runtime.Actor {
			w.members[name] = New(cfg)
			return w.members[name]
		})
		require.NoError(t, err)
	}
	spawn("a", 1, "m", "b")
	spawn("b", 2, "m", "a")
	w.world.Run(3 * time.Second)
	require.Contains(t, w.members["a"].peers, "b")
	require.NotContains(t, w.members["a"].peers, "m")
	spawn("m", 3)
	w.world.Run(2 * time.Second)
	for _, name := range []string{"a", "b"} {
		require.Contains(t, w.members[name].peers, "m", name)
		assert.Equal(t, "m", w.members[name].peers["m"].address)
	}
}

func TestMember_LearnsWhatItMissedFromAnotherMember(t *testing.T) {
	w := newRosterRig(t, "a", "b")
	w.join(10, 10)
	for i, name := range []string{"a", "b"} {
		w.roster.Put(&messages.Peer{Node: name, Address: name, Incarnation: 1, ChangedAt: uint64(i + 1)})
	}
	w.message(0, "a", "b")
	w.world.Run(50 * time.Millisecond)
	w.join(11, 20)
	w.message(10, "a") // b misses it
	w.world.Run(50 * time.Millisecond)
	require.EqualValues(t, 20, w.members["a"].rosterSync.known)
	require.EqualValues(t, 10, w.members["b"].rosterSync.known)
	w.greeted = 0
	w.words(5, "a", "b")
	assert.EqualValues(t, 20, w.members["b"].rosterSync.known)
	assert.Len(t, w.members["b"].peers, 11+2, "ten newcomers, the one before, the other member and the master")
	assert.Zero(t, w.greeted, "the master was not asked")
}

func TestMember_WhatNobodyElseKnowsItLearnsFromTheMasterPageByPage(t *testing.T) {
	w := newRosterRig(t, "a")
	w.join(1, 5*greetPage/2)
	w.words(2*maxEmptyReplies, "a")
	a := w.members["a"]
	assert.EqualValues(t, w.roster.Newest(), a.rosterSync.known)
	assert.Equal(t, 5*greetPage/2+1, len(a.peers), "and the master")
	assert.LessOrEqual(t, w.greeted, 6, "a page at a time")
}

func TestMember_AnotherGenerationsIndexesMeanNothing(t *testing.T) {
	w := newRosterRig(t, "a")
	w.join(1, 20)
	w.message(0, "a")
	w.world.Run(50 * time.Millisecond)
	a := w.members["a"]
	require.EqualValues(t, 20, a.rosterSync.known)
	a.rosterSync.generation = 0 // as it would be, had the cluster been taken over since
	w.roster = roster.Roster{}
	w.join(1, 5)
	w.words(2*maxEmptyReplies, "a")
	assert.EqualValues(t, 5, a.rosterSync.known, "it asked for everything anew")
}

// Found by a seed: a greeting of an earlier start came late, was refused, and the answer went to
// the process that has the address now.
func TestMember_ARefusalOfWhoHadTheAddressBeforeIsNotForThisProcess(t *testing.T) {
	w := newRosterRig(t, "a")
	host := w.nodes["a"].Runtime().(runtime.Host)
	refused := messages.FromError(model.Errorf(model.CodeConflict, "join", "it is a copy or an old backup"))
	for _, boot := range []uint64{w.members["a"].cfg.Boot + 1, w.members["a"].cfg.Boot} {
		require.True(t, w.nodes["a"].Up())
		host.System().Root.Send(host.Local(messages.MemberPath), &messages.GreetReply{
			Node: "m", ClusterId: "c", Boot: boot, Error: refused,
		})
		host.System().Root.Send(host.Local(messages.MemberPath),
			&messages.HeartbeatAck{Node: "m", Boot: boot, Error: refused})
		w.world.Run(time.Second)
	}
	assert.False(t, w.nodes["a"].Up(), "its own refusal ends it")
}

// Found by a seed: a node that moved was started once more while its old place was asked, and was
// then refused as a copy of itself.
func TestMember_ANodeThatStartsAgainWhileItsOldPlaceIsAskedIsTakenIn(t *testing.T) {
	w := newRosterRig(t, "a")
	host := w.nodes["a"].Runtime().(runtime.Host)
	greets := func(incarnation, boot uint64, address string) {
		host.System().Root.Send(host.Local(messages.MemberPath), &messages.Greet{
			Header: &messages.Header{}, Node: "b", ClusterId: "c", Incarnation: incarnation, Boot: boot,
			Address: address,
		})
		w.world.Run(10 * time.Millisecond)
	}
	greets(1, 11, "first place")
	greets(2, 12, "second place") // the first one is asked, in vain
	host.System().Root.Send(host.Local(messages.MemberPath), &messages.GreetReply{
		Node: "m", ClusterId: "c", Generation: 1, Boot: w.members["a"].cfg.Boot,
		Peers: []*messages.Peer{{Node: "b", Address: "third place", Incarnation: 3}},
	})
	w.world.Run(time.Second)
	greets(3, 13, "third place")
	b := w.members["a"].peers["b"]
	assert.EqualValues(t, 3, b.incarnation)
	assert.EqualValues(t, 13, b.boot, "its newest start is the one that counts")
	assert.Equal(t, "third place", b.address)
}
