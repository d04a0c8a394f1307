package raftlog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"

	"tiercel/actors/runtime"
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

// The wait is long enough to start a node again.
const (
	awaitAtLeast   = 25 * time.Second
	awaitIntervals = loneVoterIntervals
)

func (l *Log) awaitFor() time.Duration { return max(awaitAtLeast, awaitIntervals*l.interval()) }

// awaitCommitted is called every tick. When the wait is over, the voters in contact elect the one with the newest log.
// The missing changes are replayed when a node that has them returns (recovery.Redo).
func (l *Log) awaitCommitted(ctx *runtime.Context) {
	a := &l.history.awaited
	if l.leader != raft.None {
		*a = awaited{}
		return
	}
	if !logconf.Voter(l.conf, l.cfg.RaftID) || l.loneVoter.on || !l.lacksCommitted() {
		*a = awaited{over: a.over}
		return
	}
	if l.install != nil {
		return // the snapshot may have the missing entry
	}
	if index, _ := l.end(); l.applied > index {
		// The catalog has installed a snapshot that Raft refused, because a new term had begun. At the next start the
		// log continues after that snapshot.
		ctx.Runtime().Halt(model.Errorf(model.CodeUnavailable, "follow the log",
			"this node's log stops at entry %d, but its catalog has a snapshot of entry %d: %w", index, l.applied,
			runtime.ErrStartAgain))
		return
	}
	newest := l.newestInContact(ctx)
	if !newest.Before(l.history.floor) ||
		!logconf.Quorum(l.conf, func(id uint64) bool { return l.inContact(ctx, id) }) {
		return // either a voter with the entry can be elected, or no voter can
	}
	if a.on == "" {
		a.on = l.nodesWithEntry(ctx)
		a.reason = fmt.Sprintf("there is no master: the newest changes, up to entry %d of the log, "+
			"are on none of the voters in contact, but probably on %s; start it. "+
			"The cluster waits for it until %s. Then it continues without these changes, and reapplies them when the "+
			"node comes back",
			l.history.floor.Index, a.on, ctx.Now().Add(l.awaitFor()).UTC().Format(time.RFC3339))
	}
	if a.waited += l.cfg.Tick; !a.over && a.waited < l.awaitFor() {
		return
	}
	ctx.Log().Warn("the cluster continues without the newest changes: no reachable voter has them; "+
		"they will be replayed when a node that has them returns",
		"probably_on", a.on, "committed", l.history.floor.Index, "newest_here", newest.Index)
	// A voter with a restored disk may have voted in terms that it has forgotten, so the next term must be a new one.
	l.history.hadLeader = false
	l.raiseTerm(ctx)
	l.history.floor = newest
	*a = awaited{over: true}
}

// newestInContact returns the end of the newest log among the voters in contact, this node included.
func (l *Log) newestInContact(ctx *runtime.Context) logconf.Position {
	index, term := l.end()
	newest := logconf.Position{Term: term, Index: index}
	for _, id := range slices.Concat(l.conf.Voters, l.conf.VotersOutgoing) {
		if end := l.history.ends[id]; id != l.cfg.RaftID && l.inContact(ctx, id) && newest.Before(end) {
			newest = end
		}
	}
	return newest
}

// nodesWithEntry lists the voters that last reported a log with the awaited entry. If there are none, it lists all
// offline voters.
func (l *Log) nodesWithEntry(ctx *runtime.Context) string {
	var have, away []string
	for _, id := range l.conf.Voters {
		switch node, known := l.peers.nodes[id]; {
		case !known || l.inContact(ctx, id):
		case l.history.ends[id].Before(l.history.floor):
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
