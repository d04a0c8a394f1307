package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// withBareLog calls f with voter 1 of 3, which has just started in term 5000, and returns its term afterwards.
func withBareLog(t *testing.T, f func(*runtime.Context, *Log)) uint64 {
	l, disk, term := New(Config{RaftID: 1}), raft.NewMemoryStorage(), uint64(5000)
	l.conf.Voters, l.state = []uint64{1, 2, 3}, &raftpb.HardState{Term: &term}
	require.NoError(t, disk.SetHardState(l.state))
	world, done := sim.NewWorld(1, sim.Options{}), false
	world.Client("n")
	_, err := world.Node("n").Runtime().SpawnRoot(messages.LogPath, func() runtime.Actor {
		return actorFunc(func(ctx *runtime.Context, _ any) {
			node, err := raft.NewRawNode(&raft.Config{
				ID: 1, ElectionTick: 10, HeartbeatTick: 1, MaxInflightMsgs: 1, Storage: disk,
				Logger: raftLogger{ctx.Log()},
			})
			require.NoError(t, err)
			for _, id := range l.conf.Voters {
				node.ApplyConfChange(&raftpb.ConfChange{NodeId: &id})
			}
			l.node = node
			f(ctx, l)
			done = true
		})
	})
	require.NoError(t, err)
	require.True(t, world.RunUntil(func() bool { return done }, time.Minute))
	return l.node.BasicStatus().GetTerm()
}

func TestTerms_AreSkippedUnlessAllOtherVotersShowThemUnused(t *testing.T) {
	for name, c := range map[string]struct {
		asked    uint64
		heard    map[uint64]uint64
		outgoing []uint64
		skips    bool
	}{
		"the third voter was below it": {5001, map[uint64]uint64{3: 5000}, nil, false},
		"the third voter was in it":    {5001, map[uint64]uint64{3: 5001}, nil, true},
		"an outgoing voter is silent":  {5001, map[uint64]uint64{3: 5000}, []uint64{4}, true},
		"it is the term on the disk":   {5000, nil, nil, true},
		"it is far ahead of the disk":  {9000, nil, nil, true},
	} {
		term := withBareLog(t, func(ctx *runtime.Context, l *Log) {
			l.conf.VotersOutgoing = c.outgoing
			for id, term := range c.heard {
				l.history.Learn(&messages.RaftMessages{From: id, Term: term}, logconf.Own{}, l.conf)
			}
			l.skipUsedTerms(ctx, &raftpb.Message{From: &l.conf.Voters[1], Term: &c.asked})
		})
		require.Equal(t, c.skips, term > c.asked, name)
	}
}

func TestTerms_AFirstCampaignIsAboveEveryKnownCommit(t *testing.T) {
	require.Greater(t, withBareLog(t, func(ctx *runtime.Context, l *Log) {
		l.history.Learn(&messages.RaftMessages{From: 2, CommittedTerm: 9000}, logconf.Own{}, l.conf)
		l.raiseTerm(ctx)
	}), uint64(9000))
}

func TestTerms_OfALaterMasterAreOvertakenUnlessImpossible(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	after := func(known uint64) uint64 {
		r.leader().ask(&messages.MasterTerm{Term: known})
		r.world.Run(time.Second)
		return r.leader().leading.Term
	}
	term := r.leader().leading.Term
	require.Equal(t, term, after(logconf.MaxTerm+1))
	require.Greater(t, after(term+10), term+10)
}
