package restored

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
)

// awaited is the wait for the newest committed entry that this voter has heard of, while no voter in contact has it.
// This can only happen if a disk was restored from an older state: otherwise one voter of every quorum has the entry.
// An offline voter probably has it, and if that voter returns in time, nothing is lost.
type awaited struct {
	waited time.Duration // counted in ticks, so a node that stands still does not wait
	on     string        // nodes that probably have the entry; "" if there is no wait
	reason string        // why there is no master, for people
	over   bool          // an entry was given up, and there has been no leader since
}

// AwaitAtLeast is long enough to start a node again.
const AwaitAtLeast = 25 * time.Second

// Group is the members of the log, as this node sees them.
type Group struct {
	Conf      *raftpb.ConfState
	Nodes     map[uint64]model.NodeID // by Raft id, as far as known
	InContact func(id uint64) bool    // true for this node
}

// MustAwait reports whether this node is a candidate that lacks a committed entry while there is no leader. If not, it
// ends the wait.
func (h *History) MustAwait(hasLeader, candidate bool, end logconf.Position) bool {
	must := !hasLeader && candidate && end.Before(h.floor)
	if !must {
		h.awaited = awaited{over: h.awaited.over && !hasLeader}
	}
	return must
}

// AwaitReason returns what the voters wait for, for people, or "".
func (h *History) AwaitReason() string { return h.awaited.reason }

// Abandoned describes committed entries that the cluster continues without.
type Abandoned struct {
	Committed, Newest logconf.Position // the awaited entry; the end of the newest log in contact
	ProbablyOn        string
}

// Await counts one tick of the wait, and returns nil until it is over. Then the caller skips terms (SkipBeforeCampaign)
// and calls Abandon, and the voters in contact elect the one with the newest log.
func (h *History) Await(g Group, end logconf.Position, tick time.Duration, now time.Time) *Abandoned {
	newest := end
	for _, id := range slices.Concat(g.Conf.Voters, g.Conf.VotersOutgoing) {
		if id != h.self && g.InContact(id) && !h.Rival(id) && newest.Before(h.ends[id]) {
			newest = h.ends[id]
		}
	}
	if !newest.Before(h.floor) || !logconf.Quorum(g.Conf, g.InContact) {
		return nil // either a voter with the entry can be elected, or no voter can
	}
	a := &h.awaited
	limit := max(AwaitAtLeast, loneVoterIntervals*h.interval)
	if a.on == "" {
		a.on = h.nodesWithEntry(g)
		a.reason = fmt.Sprintf("there is no master: the newest changes, up to entry %d of the log, "+
			"are on none of the voters in contact, but probably on %s; start it. "+
			"The cluster waits for it until %s. Then it continues without these changes, and reapplies them when the "+
			"node comes back",
			h.floor.Index, a.on, now.Add(limit).UTC().Format(time.RFC3339))
	}
	a.waited += tick
	// After one wait has run out, further entries are given up immediately until there is a leader.
	if !a.over && a.waited < limit {
		return nil
	}
	h.hadLeader = false // a restored voter may have voted in terms that it has forgotten, so the next must be a new one
	return &Abandoned{Committed: h.floor, Newest: newest, ProbablyOn: a.on}
}

// Abandon stops requiring the awaited entries of candidates.
func (h *History) Abandon(a *Abandoned) {
	h.floor = a.Newest
	h.awaited = awaited{over: true}
}

// nodesWithEntry lists the voters that last reported a log with the awaited entry. If there are none, it lists all
// offline voters.
func (h *History) nodesWithEntry(g Group) string {
	var have, away []string
	for _, id := range g.Conf.Voters {
		switch node, known := g.Nodes[id]; {
		case !known || g.InContact(id):
		case h.ends[id].Before(h.floor):
			away = append(away, string(node))
		default:
			have = append(have, string(node))
		}
	}
	if len(have) == 0 {
		have = away
	}
	if len(have) == 0 {
		return "no known voter"
	}
	slices.Sort(have)
	return strings.Join(have, ", ")
}
