package restored

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/logconf"
)

// AbstainIntervals is how long a voter that has lost entries keeps out of elections. If there is still no leader after
// that, the other voters are too few without it.
const AbstainIntervals = 10

// Supports reports whether this node may help to elect a candidate, or itself, whose log ends at end.
func (h *History) Supports(end logconf.Position, now time.Time) bool {
	// loss and restored are the reasons why this node may have forgotten entries or votes. Apart from that, it never
	// supports a log that lacks the floor, which is the newest entry known to be committed.
	abstains := (h.loss != "" || h.restored != "") && now.Sub(h.lossSince) < AbstainIntervals*h.interval
	return !abstains && !end.Before(h.floor) && h.reachesMark(end.Index)
}

// SawLeader records that a term has a leader.
func (h *History) SawLeader(term uint64) {
	h.hadLeader = true
	h.leaderTerm = term
	h.RequireMark(0, false)
}

// HadLeader reports whether the newest known leader is of this term, perhaps by a vote that this node has forgotten.
func (h *History) HadLeader(term uint64) bool { return term == h.leaderTerm }

// maxTermStep bounds how far the first election after a start raises the term.
const maxTermStep = 1000

// TermAbove returns a random later term. If all disks were restored, the next terms were used before. Raft takes
// entries with the same index and term for equal, so reusing a term could mix two different logs.
func TermAbove(term, random uint64) uint64 { return term + 1 + random%maxTermStep }

// SkipBeforeCampaign decides whether this node skips terms before it campaigns. It does so once if it has heard no
// leader since its start, because it does not know which terms were used. used is the newest term known to be used.
// Raft adopts a term only from a message, so member is another member that the caller can name as its sender. It is 0
// if no terms are skipped.
func (h *History) SkipBeforeCampaign(term uint64, conf *raftpb.ConfState) (used, member uint64) {
	for _, id := range slices.Concat(conf.Voters, conf.Learners) {
		if id != h.self && !h.hadLeader {
			h.hadLeader = true
			return max(term, h.floor.Term), id
		}
	}
	return 0, 0
}

// SkipBeforeVote reports whether this node skips the term of a candidate's request, which refuses that candidate. If
// its disk was restored, it may have voted in that term before its start, unless a leader or all other voters have
// shown that it has not. It skips only once, so the next campaign can succeed.
func (h *History) SkipBeforeVote(request *raftpb.Message, term uint64, conf *raftpb.ConfState) bool {
	// A vote in that term could only have gone to a voter that has reached it. firstTerms has the term of each voter
	// when this node first heard it after its start. A second vote for the same candidate would do no harm.
	mayHaveUsedIt := func(id uint64) bool {
		return id != h.self && id != request.GetFrom() && (!h.Heard(id) || h.firstTerms[id] >= request.GetTerm())
	}
	skip := !h.hadLeader && request.GetTerm() >= term &&
		slices.ContainsFunc(slices.Concat(conf.Voters, conf.VotersOutgoing), mayHaveUsedIt)
	h.hadLeader = h.hadLeader || skip
	return skip
}
