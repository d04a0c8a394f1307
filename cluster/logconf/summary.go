package logconf

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/messages"
)

// End is the last position and configuration in the log of a stopped node.
type End struct {
	Self       uint64 // the Raft id of the node
	Term, Last uint64 // of the newest entry
	Conf       *raftpb.ConfState
}

// Summary summarizes the intact logs of a stopped cluster.
type Summary struct {
	// Furthest is the index of the most up-to-date log. A takeover continues from it.
	Furthest int
	// Voting counts the voters among the given logs, and Voters all voters.
	Voting, Voters int
	// Majority is true if the given logs form a quorum. Then they hold every committed entry.
	Majority bool
}

// Summarize takes the voters from the most up-to-date log (by term, then index). ends must not be empty.
func Summarize(ends []End) Summary {
	s := Summary{}
	for i, e := range ends {
		best := ends[s.Furthest]
		if e.Term > best.Term || (e.Term == best.Term && e.Last > best.Last) {
			s.Furthest = i
		}
	}
	conf := ends[s.Furthest].Conf
	here := func(id uint64) bool { return slices.ContainsFunc(ends, func(e End) bool { return e.Self == id }) }
	voters := slices.Concat(conf.Voters, conf.VotersOutgoing)
	slices.Sort(voters)
	for _, id := range slices.Compact(voters) {
		s.Voters++
		if here(id) {
			s.Voting++
		}
	}
	s.Majority = s.Voters > 0 && Quorum(conf, here)
	return s
}

// VoterSets returns the sets of voters of which a commit needs a majority: one, or two during a change. It takes an
// encoded raftpb.ConfState, and returns nil if that is empty or malformed.
func VoterSets(encoded []byte) [][]uint64 {
	conf := &raftpb.ConfState{}
	switch err := messages.DecodeStored(encoded, conf); {
	case err != nil || len(conf.Voters) == 0:
		return nil
	case len(conf.VotersOutgoing) > 0:
		return [][]uint64{conf.Voters, conf.VotersOutgoing}
	}
	return [][]uint64{conf.Voters}
}
