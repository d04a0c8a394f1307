package reads

import (
	"slices"

	"tiercel/messages"
)

// Confirmed reports whether the replies to one poll confirm the read index in the leader's reply: a majority of its
// voters followed it, in its term, at some time after the poll began. No later leader can then have committed anything
// before the poll (Ongaro, "Consensus: Bridging Theory and Practice", section 6.4). replies includes the leader's.
func Confirmed(leader *messages.PollLeaderReply, replies []*messages.PollLeaderReply) bool {
	following := 0
	for _, voter := range leader.GetVoters() {
		if slices.ContainsFunc(replies, func(r *messages.PollLeaderReply) bool {
			return r.RaftId == voter.RaftId && r.Leader == leader.RaftId && r.Term == leader.Term &&
				r.Generation == leader.Generation
		}) {
			following++
		}
	}
	return 2*following > len(leader.GetVoters())
}

// ToPoll returns the voters that the node self polls at first, in addition to the master. A follower and the master
// are a majority of three voters, so that follower polls only itself.
func ToPoll(voters []*messages.Peer, self, master string) []*messages.Peer {
	i := slices.IndexFunc(voters, func(p *messages.Peer) bool { return p.Node == self })
	if i >= 0 && self != master && len(voters) <= 3 {
		return voters[i : i+1]
	}
	return voters
}

// ToAsk returns the nodes whose catalogs may answer the lookups of the node self in place of the master's: the other
// voters, unless it is one itself.
func ToAsk(voters []*messages.Peer, self, master string) (nodes []string) {
	for _, voter := range voters {
		if voter.Node == self {
			return nil
		}
		if voter.Node != master && voter.Node != "" {
			nodes = append(nodes, voter.Node)
		}
	}
	return nodes
}
