package restored

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// LoneVoter is the state of a node that is the only voter, between its start and its election. It needs no other vote,
// so it would lead even if its disk was restored from an older state. Its learners may have confirmed entries that it
// no longer has, so it first fetches these from them.
type LoneVoter struct {
	on      bool // it waits for its learners, and does not campaign
	timeout time.Duration
	until   time.Time // then it campaigns without the answers that are missing
	done    []uint64  // learners whose logs are not longer
	behind  string    // node whose log is longer, or ""
	marked  uint64    // its own log had reached this entry before the start
}

// loneVoterIntervals is how many heartbeat intervals a lone voter waits for its learners. Gateways keep writes waiting
// for longer than that.
const loneVoterIntervals = 50

// Begin starts the wait. marked is an index that the log is known to have reached before this start, or 0. It comes
// from the node's log mark; see CheckEnd.
func (a *LoneVoter) Begin(now time.Time, interval time.Duration, marked uint64) {
	*a = LoneVoter{on: true, timeout: loneVoterIntervals * interval, marked: marked}
	a.until = now.Add(a.timeout)
}

// Waiting reports whether the voter must not campaign yet.
func (a *LoneVoter) Waiting() bool { return a.on }

// Learn records whether the log of a learner is longer than this node's.
func (a *LoneVoter) Learn(m *messages.RaftMessages, own logconf.Own, now time.Time) {
	switch {
	// Only the answer to this node's request counts, which has Alone set, or a message that reports no log at all.
	case !a.on || (!m.Alone && m.Last != 0):
	case own.End().Before(endOf(m)):
		// The learner is sending the missing entries, so each of its answers extends the wait.
		a.until = now.Add(a.timeout)
		a.behind = m.Node
	default:
		a.done = append(a.done, m.From)
		a.behind = ""
	}
}

// Finish ends the wait if all learners have answered or the time is over. It returns the learners that have not.
func (a *LoneVoter) Finish(conf *raftpb.ConfState, nodes map[uint64]model.NodeID, now time.Time) (silent []string) {
	silent = a.unanswered(conf, nodes)
	a.on = len(silent) > 0 && now.Before(a.until)
	return silent
}

// CheckEnd returns an error after the wait if the log, which ends at last, still lacks entries that it is known to have
// had. The voter must not lead then: its outdated catalog would discard the content of those entries, which a recovery
// can save. That also holds if the standby is silent, because the lost entries may have removed it.
func (a *LoneVoter) CheckEnd(last uint64) error {
	if last >= a.marked {
		return nil
	}
	standby := "does not answer. Start the standby, then this node. If it is lost or was removed,"
	if len(a.done) > 0 {
		standby = "lacks them, too. Stop the standby;"
	}
	return model.Errorf(model.CodeUnavailable, "open log",
		"log/ has lost acknowledged changes: it ends at entry %d, but had reached %d, and the standby %s "+
			"`tiercel recover --discard-log --data-dir DIR --yes` restores the changes from the commit journal and "+
			"the volumes", last, a.marked, standby)
}

// Missing is the learner's side. It reports whether the voter that sent req lacks entries of this log, and whether the
// two logs contradict each other, so that they cannot be sent.
func Missing(req *messages.RaftMessages, own logconf.Own) (lacks, contradicts bool) {
	lacks = endOf(req).Before(own.End())
	// TermAt returns 0 if this log no longer has the entry, and then no contradiction can be shown.
	term := own.TermAt(req.Last)
	return lacks, lacks && term != 0 && term != req.LastTerm
}

// unanswered returns the learners that may have entries which this node lacks.
func (a *LoneVoter) unanswered(conf *raftpb.ConfState, nodes map[uint64]model.NodeID) (out []string) {
	for _, id := range conf.Learners {
		switch node, known := nodes[id]; {
		case slices.Contains(a.done, id):
		case known:
			out = append(out, string(node))
		default:
			out = append(out, fmt.Sprintf("the node with the Raft id %x", id))
		}
	}
	return out
}

// Reason returns why this node does not lead yet, for people.
func (a *LoneVoter) Reason(conf *raftpb.ConfState, nodes map[uint64]model.NodeID) string {
	if a.behind != "" {
		return fmt.Sprintf("the log of this node lacks entries that its standby %s has confirmed; "+
			"it fetches them before it leads; if that does not end, the log of %s says why", a.behind,
			a.behind)
	}
	return fmt.Sprintf("this node is the only voter, and asks its standby what it has confirmed; start %s, or wait: "+
		"without an answer this node leads after %v",
		strings.Join(a.unanswered(conf, nodes), ", "), a.timeout)
}
