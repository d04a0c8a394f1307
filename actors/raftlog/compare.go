package raftlog

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// compare checks entries of a new leader that begin below this node's commit index. Raft assumes that the leader has
// all entries that are committed here, and would confirm them. compare returns true if it has answered the message
// itself.
func (l *Log) compare(ctx *runtime.Context, frame *messages.RaftMessages, m *raftpb.Message) bool {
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

// answerLeader replies to a leader's entries in place of Raft, once the leader's term is durable here.
func (l *Log) answerLeader(ctx *runtime.Context, m, reply *raftpb.Message) {
	if l.state.GetTerm() != m.GetTerm() || l.ready != nil {
		return // the leader repeats its message
	}
	kind := raftpb.MessageType_MsgAppResp
	reply.Type, reply.From, reply.To, reply.Term = &kind, &l.cfg.RaftID, m.From, m.Term
	l.send(ctx, []*raftpb.Message{reply})
}
