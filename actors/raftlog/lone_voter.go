package raftlog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// loneVoter is the state of a node that is the only voter, between its start and its election. It needs no other vote,
// so it would lead even if its disk was restored from an older state. Its learners may have confirmed entries that it
// no longer has, so it first fetches these from them.
type loneVoter struct {
	on      bool // it waits for its learners, and does not campaign
	timeout time.Duration
	until   time.Time // then it campaigns without the answers that are missing
	done    []uint64  // learners whose logs are not longer
	behind  string    // node whose log is longer, or ""
}

// loneVoterIntervals is how many heartbeat intervals a lone voter waits for its learners. Gateways keep writes waiting
// for longer than that.
const loneVoterIntervals = 50

func (a *loneVoter) begin(now time.Time, interval time.Duration) {
	*a = loneVoter{on: true, timeout: loneVoterIntervals * interval}
	a.until = now.Add(a.timeout)
}

// catchUpWithLearners is called every tick. It returns true while this node must not campaign. It campaigns when all
// learners have answered, or when the wait is over.
func (l *Log) catchUpWithLearners(ctx *runtime.Context) bool {
	a := &l.loneVoter
	if !a.on {
		return false
	}
	silent := l.unanswered()
	switch {
	case !l.alone(): // the fetched entries have changed the voters
		a.on = false
		return false
	case l.install != nil || l.ready != nil || len(silent) > 0 && ctx.Now().Before(a.until):
		return true
	case len(silent) > 0:
		ctx.Log().Warn("this node leads although its standby has not answered. "+
			"If the disk of this node was restored from an older state, changes that only the standby has will be "+
			"quarantined there", "silent", silent)
	}
	a.on = false
	l.raiseTerm(ctx)
	if err := l.node.Campaign(); err != nil {
		ctx.Log().Warn("this node cannot campaign; it tries again", "error", err)
	}
	return false
}

// unanswered returns the learners that may have entries which this node lacks.
func (l *Log) unanswered() (out []string) {
	for _, id := range l.conf.Learners {
		switch node, known := l.peers.nodes[id]; {
		case slices.Contains(l.loneVoter.done, id):
		case known:
			out = append(out, string(node))
		default:
			out = append(out, fmt.Sprintf("the node with the Raft id %x", id))
		}
	}
	return out
}

// continueCatchUp asks for the next missing entries as soon as the previous ones are on disk.
func (l *Log) continueCatchUp(ctx *runtime.Context) {
	if l.loneVoter.on {
		l.history.helloSentAt = time.Time{}
		l.sendHello(ctx)
	}
}

// end returns the position of the newest entry.
func (l *Log) end() (index, term uint64) {
	own := l.own()
	return own.Last, own.TermAt(own.Last)
}

// sendMissing adds to a reply the entries that a lone voter lacks, in the form in which a leader would send them.
func (l *Log) sendMissing(ctx *runtime.Context, req, reply *messages.RaftMessages) {
	reply.Alone = true
	from := logconf.Position{Term: req.LastTerm, Index: req.Last}
	if !from.Before(logconf.Position{Term: reply.LastTerm, Index: reply.Last}) {
		return
	}
	if term := l.termAt(req.Last); term != 0 && term != req.LastTerm {
		ctx.Log().Error("the logs of the only voter and of its standby contradict each other; "+
			"'tiercel takeover' keeps one log and quarantines the other",
			"voter", req.Node, "entry", req.Last, "term", term, "term_there", req.LastTerm)
		return
	}
	kind, term := raftpb.MessageType_MsgApp, max(reply.Term, req.Term)
	m := &raftpb.Message{Type: &kind, From: &l.cfg.RaftID, To: &req.From, Term: &term}
	entries, err := l.storage.Entries(req.Last+1, reply.Last+1, maxMessageBytes)
	if err == nil && len(entries) == 0 {
		return // they will have been read when the voter asks again
	}
	if err == nil {
		m.Index, m.LogTerm, m.Commit, m.Entries = &req.Last, &req.LastTerm, &l.committed, entries
	} else {
		kind = raftpb.MessageType_MsgSnap
		if m.Snapshot, err = l.storage.Snapshot(); err != nil {
			l.maybeSnapshot(ctx)
			return // there will be a snapshot when the voter asks again
		}
	}
	data, err := proto.Marshal(m)
	if err != nil {
		ctx.Log().Error("a Raft message cannot be encoded", "error", err)
		return
	}
	reply.Messages = append(reply.Messages, data)
}

// noteLearner records whether the log of a learner is longer than this node's.
func (l *Log) noteLearner(ctx *runtime.Context, m *messages.RaftMessages) {
	a := &l.loneVoter
	if !a.on || !m.Alone && m.Last != 0 {
		return
	}
	index, term := l.end()
	if (logconf.Position{Term: term, Index: index}).Before(logconf.Position{Term: m.LastTerm, Index: m.Last}) {
		a.until, a.behind = ctx.Now().Add(a.timeout), m.Node
		return
	}
	a.done, a.behind = append(a.done, m.From), ""
}

// loneVoterReason returns why this node does not lead yet, for people.
func (l *Log) loneVoterReason() string {
	if l.loneVoter.behind != "" {
		return fmt.Sprintf("the log of this node lacks entries that its standby %s has confirmed; "+
			"it fetches them before it leads; if that does not end, the log of %s says why", l.loneVoter.behind,
			l.loneVoter.behind)
	}
	return fmt.Sprintf("this node is the only voter, and asks its standby what it has confirmed; start %s, or wait: "+
		"without an answer this node leads after %v",
		strings.Join(l.unanswered(), ", "), l.loneVoter.timeout)
}
