package gateway

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	rules "tiercel/cluster/reads"
	"tiercel/messages"
)

// poll gets a read index in one round trip, from the master and the other voters in parallel (decision 52).
type poll struct {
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

func (g *Gateway) startPoll(ctx *runtime.Context, b *readBatch) {
	m := &messages.PollLeader{Header: &messages.Header{Request: b.id}}
	b.poll = poll{asked: []string{string(b.master)}, withLookup: g.readsAtMaster(ctx, b)}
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
	b := g.reads.batch
	if b == nil || b.id != m.Header.GetRequest() {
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
		if p.due != nil {
			p.due.Stop()
		}
		g.route(ctx, b, p.leader.Index, p.leader.Term)
	// The master has just replied, and there is no majority yet. It may have named voters that were not asked.
	case p.leader == m:
		g.pollVoters(ctx, b, m.Voters)
		p.due = ctx.After(pollTimeout.Get(ctx), pollDue{b.id})
	}
}

// onPollDue has the master confirm the index, because this node may not reach the other voters.
func (g *Gateway) onPollDue(ctx *runtime.Context, id uint64) {
	if b := g.reads.batch; b != nil && b.id == id {
		g.requestReadIndex(ctx, b)
	}
}
