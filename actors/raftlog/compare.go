package raftlog

import (
	"cmp"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// compare checks entries of a new leader that begin below this node's commit index. Raft assumes that the leader has
// all entries that are committed here, and would confirm them. compare returns true if it has answered the message
// itself.
func (l *Log) compare(ctx *runtime.Context, frame *messages.RaftMessages, m *raftpb.Message) bool {
	if m.GetType() == raftpb.MessageType_MsgSnap {
		return l.compareSnapshot(ctx, frame, m)
	}
	own, prev := l.own(), logconf.Position{Term: m.GetLogTerm(), Index: m.GetIndex()}
	if m.GetType() != raftpb.MessageType_MsgApp || m.GetTerm() < own.Term || prev.Index >= own.Committed.Index ||
		m.GetTerm() == own.Committed.Term {
		return false
	}
	if l.storage.awaitsTerms(prev.Index) {
		return true // the leader repeats its message
	}
	terms := make([]uint64, 0, len(m.GetEntries()))
	for _, e := range m.GetEntries() {
		terms = append(terms, e.GetTerm())
	}
	last := prev.Index + uint64(len(terms))
	switch at := logconf.Contradicts(own, prev, terms); {
	case at == 0 && last >= own.Committed.Index:
		return false // the leader has all of them
	case at == 0:
		l.answerLeader(ctx, m, &raftpb.Message{Index: &last}) // confirm only what the leader has shown
	case at == prev.Index:
		hint, term := prev.Index, own.TermAt(prev.Index)
		for term > prev.Term && hint > 1 {
			hint--
			term = own.TermAt(hint)
		}
		if term == 0 {
			term = own.Committed.Term // this node no longer has the entry; its term was not higher
		}
		reject := true
		l.answerLeader(ctx, m, &raftpb.Message{Index: m.Index, Reject: &reject, RejectHint: &hint, LogTerm: &term})
	case !frame.Spare:
		l.history.replaced = true // the leader learns of it, and says when this node may give up its log
	default:
		l.giveUp(ctx, frame.Node,
			fmt.Sprintf(
				"entry %d was committed in term %d here, and the cluster has another one of term %d in its place",
				at, own.TermAt(at), terms[at-prev.Index-1]), at)
	}
	return true
}

// compareSnapshot checks a leader's snapshot that ends below this node's commit index, which Raft would confirm, too.
// If it contradicts this log, only the leader's catalog still knows where the two logs part.
func (l *Log) compareSnapshot(ctx *runtime.Context, frame *messages.RaftMessages, m *raftpb.Message) bool {
	own, meta := l.own(), m.GetSnapshot().GetMetadata()
	end := logconf.Position{Term: meta.GetTerm(), Index: meta.GetIndex()}
	if m.GetTerm() < own.Term || logconf.Contradicts(own, end, nil) == 0 {
		return false
	}
	l.history.replaced, l.history.replacedBy = true, frame.Node
	leader := model.NodeID(frame.Node)
	if frame.Spare {
		ctx.Request(ctx.Runtime().Peer(leader, messages.CatalogPath),
			messages.StatusLookup(end.Index, &messages.ClusterStatus{OpenVolumesOnly: true}))
	} else { // the leader sends it again, and says then whether this node may give up its log
		ctx.Send(ctx.Runtime().Peer(leader, messages.LogPath),
			&messages.SnapshotRefused{From: l.cfg.RaftID, Index: end.Index})
	}
	return true
}

// onLeaderStatus gives up the log with the answer to compareSnapshot. The request number is the snapshot's index.
func (l *Log) onLeaderStatus(ctx *runtime.Context, m *messages.LookupReply) {
	snapshot := m.Header.GetRequest()
	if l.history.replacedBy == "" || !l.history.spare || m.Applied < snapshot || len(m.Answers) != 1 {
		return // the leader repeats its snapshot
	}
	own := l.own().Committed
	from := catalog.ReplacedFrom(m.Answers[0].GetStatus().GetCluster(), own.Term, own.Index)
	from = min(cmp.Or(from, snapshot), snapshot)
	l.giveUp(ctx, l.history.replacedBy, fmt.Sprintf(
		"the master's log continues at entry %d without the entries committed here, up to entry %d of term %d",
		from, own.Index, own.Term), from)
}

// answerLeader replies to a leader's entries in place of Raft, once the leader's term is durable here.
func (l *Log) answerLeader(ctx *runtime.Context, m, reply *raftpb.Message) {
	if l.state.GetTerm() != m.GetTerm() || l.ready != nil {
		return // the leader repeats its message
	}
	kind := raftpb.MessageType_MsgAppResp
	reply.Type, reply.From, reply.To, reply.Term = &kind, &l.cfg.RaftID, m.From, m.Term
	l.send(ctx, []*raftpb.Message{reply})
}
