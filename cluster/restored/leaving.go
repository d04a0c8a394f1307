package restored

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// Action is what a member does with a message.
type Action uint8

// The actions. Only Accept passes the message to Raft.
const (
	Accept     Action = iota
	Ignore            // the leader repeats its message
	Reply             // with Verdict.Reply, in place of Raft
	AskToLeave        // tell the leader that this node wants to give up its log
	// ResetProgress raises the term. The leader assumes that this node still has the lost entries, and would never send
	// them; a higher term ends that assumption.
	ResetProgress
	GiveUp // end the membership under this Raft id
)

// Verdict is an action with its arguments.
type Verdict struct {
	Action       Action
	Reply        *raftpb.Message
	Reason       string // for GiveUp
	ReplacedFrom uint64 // for GiveUp: the first entry committed here that is not in the cluster's log, or 0
}

// askIntervals is how long a member that has lost entries asks to give up its log, before it fetches them instead.
const askIntervals = 6

// Follow decides what to do with a message, after Learn and Check have seen it.
func (h *History) Follow(m *messages.RaftMessages, own logconf.Own, now time.Time) Verdict {
	if !m.Leads || m.Term < own.Term {
		return Verdict{} // only a leader knows whether the others are a quorum
	}
	h.spare = m.Spare
	switch {
	case h.loss != "" && m.Spare:
		return Verdict{Action: GiveUp, Reason: h.loss}
	case h.restored != "" && m.Spare && m.Confirmed >= h.committedAtStart:
		// The leader must have confirmed all that was committed here at the start. Otherwise this log may have
		// committed entries that the leader lacks, and those must be kept (see CompareEntries).
		return Verdict{Action: GiveUp, Reason: h.restored}
	case h.Rival(m.From) && !m.Spare:
		// Its heartbeats would keep this node from electing a leader that has the entries committed here.
		return Verdict{Action: AskToLeave}
	// m.Confirmed is the index up to which this node has acknowledged entries to this leader. Unless that is beyond the
	// end of this log, Raft can send the missing entries by itself.
	case h.loss == "" || m.Confirmed <= own.Last:
		return Verdict{}
	case now.Sub(h.lossSince) > askIntervals*h.interval:
		return Verdict{Action: ResetProgress}
	}
	return Verdict{Action: AskToLeave}
}

// leaver is a member that wants to give up its log.
type leaver struct {
	committed uint64            // newest committed entry at that time
	seen      map[uint64]uint64 // members that were heard since, with the commit index that each reported last
}

func (h *History) addLeaver(member, committed uint64) {
	if !h.Leaving(member) {
		h.leaving[member] = &leaver{committed, make(map[uint64]uint64)}
	}
}

// Leaving reports whether a member wants to give up its log.
func (h *History) Leaving(member uint64) bool { return h.leaving[member] != nil }

// Elected records that this node has become the leader. Members that still want to leave report it again.
func (h *History) Elected() { clear(h.leaving) }

// noteLeaving records that a member was heard, and whether it wants to give up its log.
func (h *History) noteLeaving(m *messages.RaftMessages, committed uint64) {
	for _, x := range h.leaving { // the order does not matter
		x.seen[m.From] = m.Committed
	}
	if m.Leaving {
		h.addLeaver(m.From, committed)
		return
	}
	delete(h.leaving, m.From)
	if h.released == m.From {
		h.released = 0
	}
}

// Release reports whether this leader lets a member give up its log. The members that were heard since it asked, and
// that have this leader's log, must be a quorum without it. Members heard before may have failed together with it. Only
// one member at a time is released: two could leave no quorum.
func (h *History) Release(member uint64, conf *raftpb.ConfState, progress map[uint64]*messages.LogProgress) bool {
	leaver := h.leaving[member]
	// An earlier release blocks this one until that member has stopped being a voter, or no longer wants to leave.
	if leaver == nil || (h.released != member && logconf.Voter(conf, h.released)) {
		return false
	}
	spare := logconf.Quorum(conf, func(id uint64) bool {
		// A member must match up to its own commit index, too. If its committed entries differ from this log after a
		// common prefix, it will never accept another entry.
		committed, seen := leaver.seen[id]
		return id != member && (id == h.self ||
			(seen && progress[id].GetRecentlyActive() && progress[id].GetMatch() >= max(leaver.committed, committed)))
	})
	if spare {
		h.released = member
	}
	return spare
}

// LeadsAlone records that this node leads as the only voter, so that forgotten votes do no harm.
func (h *History) LeadsAlone() { h.restored = "" }

// Resign reports whether this leader transfers leadership to successor (0: there is none) now. With a restored disk it
// must, because only another leader can release it. If all others want to leave too, one of them does so first.
func (h *History) Resign(
	successor, committed uint64, conf *raftpb.ConfState, progress map[uint64]*messages.LogProgress, now time.Time,
) bool {
	// A transfer may fail, so it is tried again, but only after a pause.
	if h.restored == "" || now.Sub(h.passedLeadAt) < AbstainIntervals*h.interval {
		return false
	}
	h.addLeaver(h.self, committed)
	if successor == 0 || !h.Release(h.self, conf, progress) {
		return false
	}
	h.passedLeadAt = now
	return true
}
