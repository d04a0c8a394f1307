package member

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/network"
	"tiercel/messages"
)

// probing is the state with which a node watches the network to its peers.
type probing struct {
	prober   network.Prober
	backlogs network.Backlogs
	since    time.Time // when the actor started
	due      time.Time
	reported bool // the last report was not empty
	// voters are the candidates for master, as it has last named them. Only voters and learners are told.
	voters []*messages.Candidate
}

// probeNumber returns the request number of a probe that is sent now. It counts nanoseconds, so a reply gives the round
// trip however late it is. The random boot id makes the numbers differ from those of earlier processes.
func (m *Member) probeNumber(ctx *runtime.Context) uint64 {
	return m.cfg.Boot + uint64(ctx.Now().Sub(m.probing.since))
}

// probe reports the results of earlier rounds to the master, and starts the next round.
func (m *Member) probe(ctx *runtime.Context) {
	p := &m.probing
	self := string(ctx.Runtime().Node())
	p.due = ctx.Now().Add(network.RoundEvery)
	nodes := slices.Sorted(maps.Keys(m.peers))
	silent := m.master.GetSilent()
	sent, waiting := m.transfers(ctx, nodes)

	// silent has the workers whose reports to the master are overdue. Only the master's node reports problems with
	// them, because otherwise every node would report a dead worker.
	skip := silent
	if m.master.GetNode() == self {
		skip = nil
	}
	// Reached lists the silent workers that still answer this node. From it the master tells a worker that is only cut
	// off from the master from a dead one. Waiting makes it suspect a slow link.
	report := &messages.NetworkReport{
		Node: self, Reached: p.prober.Reached(silent), Waiting: waiting,
		Problems: slices.Concat(p.prober.Problems(skip), p.backlogs.Update(sent, ctx.Now())),
	}
	found := len(report.Problems)+len(report.Reached)+len(waiting) > 0
	// A report replaces the previous one, so one empty report follows when the problems have ended.
	if m.master != nil && (found || p.reported) {
		ctx.Send(ctx.Runtime().Master(messages.CoordinatorPath), report)
	}
	p.reported = found

	// A round probes a few peers in turn. Silent peers and those with an overdue message are also probed out of turn.
	for _, node := range p.prober.Round(self, nodes, slices.Concat(silent, waiting)) {
		ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.MemberPath),
			&messages.AreYouThere{Header: &messages.Header{Request: m.probeNumber(ctx)}})
	}
}

// transfers returns the transport's counters by peer, and the peers with an overdue message.
func (m *Member) transfers(ctx *runtime.Context, nodes []string) (sent []network.Sent, waiting []string) {
	byAddress := make(map[string]runtime.Transfer)
	for _, t := range ctx.Runtime().Transfers() {
		byAddress[t.Address] = t
	}
	for _, node := range nodes {
		if t, ok := byAddress[m.peers[node].address]; ok {
			sent = append(sent, network.Sent{Peer: node, Bytes: t.SentBytes, Backlogged: t.Backlogged})
			if t.Oldest >= network.RoundEvery/5 {
				waiting = append(waiting, node)
			}
		}
	}
	return sent, waiting
}

func (m *Member) onProbeReply(ctx *runtime.Context, i *messages.IAmHere) {
	roundTrip := time.Duration(m.probeNumber(ctx) - i.Header.GetRequest())
	// A round trip outside this range belongs to no probe of this actor. It comes from a reply to an earlier process,
	// or from a late answer to an identity check, whose number is random.
	if p := m.peers[i.Node]; p != nil && roundTrip >= 0 && roundTrip <= ctx.Now().Sub(m.probing.since) {
		p.latency = roundTrip
		p.lastSeen = ctx.Now()
		m.probing.prober.Answered(i.Node, roundTrip)
	}
}

// latencies returns the round-trip times for a heartbeat. Those to the voters decide who is near the majority, so they
// come first, and are within the limit in a cluster of any size. A peer that has stopped answering is left out.
func (m *Member) latencies() (all []*messages.PeerLatency) {
	var voters, others []string
	for _, node := range slices.Sorted(maps.Keys(m.peers)) {
		switch {
		case m.peers[node].latency == 0 || m.probing.prober.Unanswered(node):
		case slices.ContainsFunc(m.probing.voters, func(c *messages.Candidate) bool { return c.Node == node }):
			voters = append(voters, node)
		default:
			others = append(others, node)
		}
	}
	nodes := append(voters, others...)
	for _, node := range nodes[:min(len(nodes), maxReportedLatencies)] {
		all = append(all, &messages.PeerLatency{Node: node, Micros: m.peers[node].latency.Microseconds()})
	}
	return all
}
