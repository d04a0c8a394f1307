package simtest

import (
	"slices"

	"tiercel/cluster/election"
	"tiercel/cluster/voters"
)

// voteMoveDue reports whether this master has yet to move a vote to an SSD.
func (h *host) voteMoveDue() bool {
	conf := h.conf()
	in := voters.Input{Voters: conf.Voters, Self: h.data.Dir.Identity().RaftID}
	if len(conf.Voters) == 1 && len(conf.Learners) > 1 { // they are about to vote
		in.Voters = slices.Concat(conf.Voters, conf.Learners)
	}
	nodes, rows := h.catalog.Workers()
	for i, row := range rows {
		in.Workers = append(in.Workers, election.Candidate{
			Node: nodes[i], RaftID: row.RaftId, State: row.State, Host: row.Host, Rack: row.Rack, DC: row.Dc,
			DiskType: row.DiskType, Leaving: row.Draining, Free: 1, Total: 1,
		})
	}
	return voters.MoveDue(in)
}

// isSoleVoter reports whether a host is the only voter, in either half of the last configuration that any host has
// applied. Without it the cluster needs a manual takeover. A new cluster has one until its learners are promoted.
func (s *story) isSoleVoter(h *host) bool {
	if h.data == nil {
		return false
	}
	sole := []uint64{h.data.Dir.Identity().RaftID}
	return slices.ContainsFunc(s.currentHosts(), func(other *host) bool {
		return other.conf != nil &&
			(slices.Equal(other.conf().GetVoters(), sole) || slices.Equal(other.conf().GetVotersOutgoing(), sole))
	})
}
