package gateway

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// readRig adds a log and a catalog to the master of a writeRig.
type readRig struct {
	*writeRig
	committed, applied uint64        // the catalog answers no lookup above applied
	voterDelay         time.Duration // of the one other voter that replies
	polls, fallbacks   int
	asked              uint64 // MinApplied of the newest lookup
}

func newReadRig(t *testing.T) *readRig {
	r := &readRig{writeRig: newWriteRig(t), committed: 10, applied: 10}
	r.world.Client("voter")
	answer := func(ctx *runtime.Context, h *messages.Header, items []*messages.LookupItem) {
		reply := &messages.LookupReply{Header: messages.ReplyHeader(h), Applied: r.applied}
		for _, item := range items {
			reply.Answers = append(reply.Answers, messages.RefusedAnswer(item, nil))
		}
		ctx.Reply(reply)
	}
	r.serve("there", messages.LogPath, func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.PollLeader:
			r.polls++
			ctx.Reply(&messages.PollLeaderReply{
				Header: messages.ReplyHeader(m.Header), Node: "there", RaftId: 1, Leader: 1, Term: 1, Index: r.committed,
				Voters: []*messages.Peer{{RaftId: 1, Node: "there"}, {RaftId: 2, Node: "voter"}},
			})
		case *messages.ReadIndex:
			r.fallbacks++
		}
	})
	r.serve("voter", messages.LogPath, func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.PollLeader:
			to, reply := ctx.Sender(), &messages.PollLeaderReply{Header: m.Header, RaftId: 2, Leader: 1, Term: 1}
			ctx.After(r.voterDelay, delayedReply{to, reply})
		case delayedReply:
			ctx.Send(m.to, m.reply)
		}
	})
	for _, node := range []string{"here", "there"} {
		r.serve(node, messages.CatalogPath, func(ctx *runtime.Context, msg any) {
			if m, ok := msg.(*messages.Lookup); ok {
				r.asked = m.MinApplied
				if m.MinApplied <= r.applied {
					answer(ctx, m.Header, m.Items)
				}
			}
		})
	}
	return r
}

type delayedReply struct {
	to    *actor.PID
	reply *messages.PollLeaderReply
}

func (r *readRig) serve(node, path string, receive actorFunc) {
	r.spawn(node, path, func() runtime.Actor { return receive })
}

// sendStat sends a read that follows a reply with the header after, which may be nil.
func (r *readRig) sendStat(after *messages.Header) {
	h := &messages.Header{EpochGeneration: after.GetEpochGeneration(), EpochTerm: after.GetEpochTerm()}
	h.BudgetMs = 30_000
	r.send(&messages.Stat{Header: h, Tenant: "default", Path: "/a"})
}

// stat is sendStat, and returns the header of the reply.
func (r *readRig) stat(after *messages.Header) *messages.Header {
	r.received = nil
	r.sendStat(after)
	require.True(r.t, r.world.RunUntil(func() bool { return len(r.received) > 0 }, 10*time.Second))
	reply := r.received[0].(*messages.StatReply)
	require.Nil(r.t, reply.Error)
	return reply.Header
}

func TestReuse_NeedsNoPollAndCoversAllThatTheNodeHasReadOrWritten(t *testing.T) {
	r := newReadRig(t)
	r.applied = 12
	first := r.stat(nil)
	assert.Equal(t, "there", first.Origin)
	r.stat(first)
	assert.EqualValues(t, 12, r.asked, "the first reply was ahead of its index")

	r.put("/b")
	r.applied = 15
	r.inject(&messages.CommitReply{Outcomes: []*messages.CommitOutcome{
		{Proposal: r.commits[0].Proposal, Index: 15, Result: &messages.CommandResult{}},
	}})
	r.world.Run(time.Second)
	r.stat(first)
	assert.EqualValues(t, 15, r.asked)
	assert.Equal(t, 1, r.polls)

	r.stat(nil)
	assert.Equal(t, 2, r.polls, "a new request")
	r.stat(&messages.Header{EpochGeneration: first.EpochGeneration + 1, EpochTerm: first.EpochTerm})
	assert.Equal(t, 3, r.polls, "an index of another master")
}

func TestReuse_EndsWithTheMasterAndAnUncheckedReplyConfirmsNothing(t *testing.T) {
	r := newReadRig(t)
	first := r.stat(nil)
	r.inject(nobody(1))
	r.world.Run(2 * time.Second)
	assert.Zero(t, r.stat(first).EpochTerm)
	assert.True(t, r.received[0].(*messages.StatReply).Unchecked)

	r.inject(master())
	r.world.Run(time.Second)
	r.stat(first)
	assert.Equal(t, 2, r.polls)
}

func TestReuse_DropsAnIndexThatTheLogDoesNotHave(t *testing.T) {
	r := newReadRig(t)
	r.applied = 99
	first := r.stat(nil)
	r.applied = 10
	r.stat(r.stat(first))
	assert.EqualValues(t, 10, r.asked)
	assert.Equal(t, 2, r.polls)
}

func TestPoll_OnASlowNetworkAReadDoesNotWaitForThePollOfAnother(t *testing.T) {
	const roundTrip = 200 * time.Millisecond
	r := newReadRig(t)
	r.voterDelay = roundTrip
	r.stat(nil)
	assert.Equal(t, 1, r.fallbacks, "the first poll cannot know how far the voter is")

	r.received = nil
	r.polls = 0
	const reads = 200
	for range reads {
		r.sendStat(nil)
		r.world.Run(roundTrip / reads)
	}
	r.world.Run(roundTrip * 5 / 4)
	assert.Len(t, r.received, reads)
	assert.LessOrEqual(t, r.polls, 20, "the reads still share their polls")
	assert.Equal(t, 1, r.fallbacks)
}
