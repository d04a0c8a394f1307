package raftlog

import (
	"cmp"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/cluster/restored"
	"tiercel/messages"
)

// interceptOverlap checks a leader's message against the entries that are committed here. It returns true if Raft must
// not get the message. Raft confirms everything up to its commit index without comparing it, because it assumes that
// every leader has all committed entries. That is false if voters with restored disks have elected the leader.
func (l *Log) interceptOverlap(ctx *runtime.Context, frame *messages.RaftMessages, m *raftpb.Message) bool {
	if l.overlapsPendingCommit(m) {
		return true // the leader repeats its message
	}
	if m.GetType() == raftpb.MessageType_MsgSnap {
		return l.compareSnapshot(ctx, frame, m)
	}
	own := l.ownLog()
	if !restored.Overlaps(m, own) {
		return false
	}
	// The comparison needs terms from older segments of the log. This call has them loaded.
	if l.storage.awaitsTerms(m.GetIndex()) {
		return true // the leader repeats its message
	}
	v := l.history.CompareEntries(m, own, frame.Spare)
	switch v.Action {
	case restored.Reply:
		l.answerLeader(ctx, m, v.Reply)
	case restored.GiveUp:
		if own.TermAt(v.ReplacedFrom-1) != 0 {
			l.giveUp(ctx, frame.Node, v.Reason, v.ReplacedFrom)
			break
		}
		// The earlier entries are truncated here, so the logs may part before this one.
		l.history.ReplacedBy(m.GetFrom(), frame.Node)
		l.askWhereLogsPart(ctx, frame.Node, v.ReplacedFrom)
	}
	return v.Action != restored.Accept
}

// overlapsPendingCommit reports whether a new leader's message begins below Raft's commit index while that is ahead of
// l.committed, which advances only over durable entries. The entries between the two cannot be compared yet, and Raft
// would confirm them.
func (l *Log) overlapsPendingCommit(m *raftpb.Message) bool {
	first := m.GetIndex() + 1
	if m.GetType() == raftpb.MessageType_MsgSnap {
		first = m.GetSnapshot().GetMetadata().GetIndex()
	} else if m.GetType() != raftpb.MessageType_MsgApp {
		return false
	}
	// The leader that wrote the newest committed entry, or an earlier one, is not new.
	if m.GetTerm() <= l.termAt(l.committed) {
		return false
	}
	commit := l.node.BasicStatus().GetCommit()
	return commit > l.committed && first <= commit
}

// compareSnapshot checks a leader's snapshot that ends below this node's commit index, which Raft would confirm, too.
// If it contradicts this log, only the leader's catalog still knows where the two logs part.
func (l *Log) compareSnapshot(ctx *runtime.Context, frame *messages.RaftMessages, m *raftpb.Message) bool {
	if !l.history.SnapshotContradicts(m, l.ownLog(), frame.Node) {
		return false
	}
	leader := model.NodeID(frame.Node)
	index := m.GetSnapshot().GetMetadata().GetIndex()
	// Spare means that the leader has a quorum without this node, which may therefore give up its log.
	if frame.Spare {
		l.askWhereLogsPart(ctx, frame.Node, index)
	} else { // the leader sends it again, and says then whether this node may give up its log
		ctx.Send(ctx.Runtime().Peer(leader, messages.LogPath),
			&messages.SnapshotRefused{From: l.cfg.RaftID, Index: index})
	}
	return true
}

// askWhereLogsPart asks a leader's catalog for its masters. The logs are known to differ at index.
func (l *Log) askWhereLogsPart(ctx *runtime.Context, leader string, index uint64) {
	ctx.Request(ctx.Runtime().Peer(model.NodeID(leader), messages.CatalogPath),
		messages.StatusLookup(index, &messages.ClusterStatus{}))
}

// onLeaderStatus gives up the log with the answer to askWhereLogsPart. The request number is its index.
func (l *Log) onLeaderStatus(ctx *runtime.Context, m *messages.LookupReply) {
	differs := m.Header.GetRequest()
	// This is "" unless a leader still contradicts this log, and that leader can spare this node.
	leader := l.history.ReleasedBy()
	// A catalog that has not applied that entry may not know the term in which the logs part.
	if leader == "" || m.Applied < differs || len(m.Answers) != 1 || l.applied < l.committed {
		return // the leader repeats its message
	}
	own := l.ownLog().Committed
	starts := m.Answers[0].GetStatus().GetCluster().GetTermStarts()
	from := catalog.ReplacedFrom(starts, l.termStarts, own.Term, own.Index)
	// The logs differ at that entry at the latest, even if the catalog shows no difference.
	from = min(cmp.Or(from, differs), differs)
	l.giveUp(ctx, leader, replacedReason(from, own), from)
}

// replacedReason says that the cluster has replaced the entries from an index to the newest committed one of this log.
func replacedReason(from uint64, committed logconf.Position) string {
	return fmt.Sprintf(
		"the master's log continues at entry %d without the entries committed here, up to entry %d of term %d",
		from, committed.Index, committed.Term)
}

// answerLeader replies to a leader's entries in place of Raft, once the leader's term is durable here.
func (l *Log) answerLeader(ctx *runtime.Context, m, reply *raftpb.Message) {
	// l.state is set when a Ready begins, so its term may not be durable while one is pending.
	if l.state.GetTerm() != m.GetTerm() || l.ready != nil {
		return // the leader repeats its message
	}
	kind := raftpb.MessageType_MsgAppResp
	reply.Type = &kind
	reply.From = &l.cfg.RaftID
	reply.To = m.From
	reply.Term = m.Term
	l.send(ctx, []*raftpb.Message{reply})
}
