package gateway

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	rules "tiercel/cluster/reads"
	"tiercel/messages"
)

// poll gets a read index in one round trip, from the master and the other voters in parallel (decision 52).
type poll struct {
	began   time.Time
	asked   []string // nodes
	replies []*messages.PollLeaderReply
	leader  *messages.PollLeaderReply // the master's reply, or nil
	due     runtime.Timer             // set once the master has replied without a majority
	// withLookup is true if the master also got the reads. answers is its reply, which is valid once confirmed.
	withLookup bool
	answers    *messages.LookupReply
}

// pollDue is the timeout for the other voters' replies.
type pollDue struct{ batch uint64 }

// gapEnded allows the next poll.
type gapEnded struct{}

// maxRoundTrip limits reads.roundTrip, so that one stalled poll does not delay the next ones for long.
const maxRoundTrip = 500 * time.Millisecond

// gapsPerRoundTrip divides a round trip into the steps by which the gap grows with each poll in flight. Under load,
// about 16 polls are then in flight, and a read waits for at most an eighth of a round trip.
const gapsPerRoundTrip = 128

// awaitsGap reports whether the newest poll in flight is too recent for another one, and sets a timer if so. On a
// fast network a poll ends within the gap, so there is one at a time, and it covers many reads. On a slow one, a read
// must not wait a whole round trip for the poll of another read.
func (g *Gateway) awaitsGap(ctx *runtime.Context) bool {
	n := len(g.reads.polls)
	if n == 0 {
		return false
	}
	gap := max(pollGap.Get(ctx), g.reads.roundTrip*time.Duration(n)/gapsPerRoundTrip)
	left := gap - ctx.Now().Sub(g.reads.polls[n-1].poll.began)
	if left > 0 && g.reads.pollTimer == nil {
		g.reads.pollTimer = ctx.After(left, gapEnded{})
	}
	return left > 0
}

func (g *Gateway) onGapEnded(ctx *runtime.Context) {
	g.reads.pollTimer = nil
	g.flushReads(ctx)
}

// polled returns the batch with an id if it waits for its index, or nil.
func (g *Gateway) polled(id uint64) *readBatch {
	if i := slices.IndexFunc(g.reads.polls, func(b *readBatch) bool { return b.id == id }); i >= 0 {
		return g.reads.polls[i]
	}
	return nil
}

func (g *Gateway) endPoll(b *readBatch) {
	g.reads.polls = slices.DeleteFunc(g.reads.polls, func(other *readBatch) bool { return other == b })
	if b.poll.due != nil {
		b.poll.due.Stop()
	}
}

func (g *Gateway) startPoll(ctx *runtime.Context, b *readBatch) {
	g.reads.polls = append(g.reads.polls, b)
	b.trace(ctx)
	m := &messages.PollLeader{Header: &messages.Header{Request: b.id}}
	b.poll = poll{began: ctx.Now(), asked: []string{string(b.master)}, withLookup: g.readsAtMaster(ctx, b)}
	if b.poll.withLookup {
		m.Items = b.lookupItems()
	}
	g.pollVoters(ctx, b, rules.ToPoll(g.reads.voters, string(ctx.Runtime().Node()), string(b.master)))
	ctx.Request(g.onMasterNode(ctx, messages.LogPath), m)
}

func (g *Gateway) pollVoters(ctx *runtime.Context, b *readBatch, voters []*messages.Peer) {
	for _, voter := range voters {
		if voter.Node != "" && !slices.Contains(b.poll.asked, voter.Node) {
			b.poll.asked = append(b.poll.asked, voter.Node)
			ctx.Request(ctx.Runtime().Peer(model.NodeID(voter.Node), messages.LogPath),
				&messages.PollLeader{Header: &messages.Header{Request: b.id}})
		}
	}
}

func (g *Gateway) onPolled(ctx *runtime.Context, m *messages.PollLeaderReply) {
	b := g.polled(m.Header.GetRequest())
	if b == nil {
		return
	}
	p := &b.poll
	p.replies = append(p.replies, m)
	if m.Node == string(b.master) && p.leader == nil {
		// The master does not serve reads by polls at the moment. Ask it for an index that it confirms itself.
		if m.Index == 0 {
			g.requestReadIndex(ctx, b)
			return
		}
		p.leader = m
		g.reads.voters = m.Voters
	}
	switch {
	case rules.Confirmed(p.leader, p.replies):
		g.reads.roundTrip = min(g.now.Sub(p.began), maxRoundTrip)
		g.endPoll(b)
		g.onConfirmed(ctx, b, p.leader.Index, p.leader.Term)
	// The master has just replied, and there is no majority yet. It may have named voters that were not asked.
	case p.leader == m:
		g.pollVoters(ctx, b, m.Voters)
		// The voters are not late before the time that they took last. A master that is near, or is this node,
		// replies long before that.
		expected := max(0, g.reads.roundTrip-g.now.Sub(p.began))
		p.due = ctx.After(expected+pollTimeout.Get(ctx), pollDue{b.id})
	}
}

// onPollDue has the master confirm the index, because this node may not reach the other voters.
func (g *Gateway) onPollDue(ctx *runtime.Context, id uint64) {
	if b := g.polled(id); b != nil {
		g.reads.roundTrip /= 2 // while the voters are out of reach, no poll measures it
		g.requestReadIndex(ctx, b)
	}
}
