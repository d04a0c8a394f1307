package raftlog

import (
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/restored"
	"tiercel/messages"
)

// raiseTerm is called before this node campaigns. It skips terms that may have been used.
func (l *Log) raiseTerm(ctx *runtime.Context) {
	if used, member := l.history.SkipBeforeCampaign(l.state.GetTerm(), l.conf); member != 0 {
		l.seeTerm(member, restored.TermAbove(used, ctx.Rand()))
	}
}

// skipUsedTerms is called before this node answers a candidate. After a skip, Raft refuses the candidate, which
// campaigns again in a later term.
func (l *Log) skipUsedTerms(ctx *runtime.Context, request *raftpb.Message) {
	if l.history.SkipBeforeVote(request, l.state.GetTerm(), l.conf) {
		l.seeTerm(l.cfg.RaftID, restored.TermAbove(request.GetTerm(), ctx.Rand()))
	}
}

// seeTerm makes Raft adopt a higher term, as if another member had sent it.
func (l *Log) seeTerm(from, term uint64) {
	kind := raftpb.MessageType_MsgAppResp
	_ = l.node.Step(&raftpb.Message{Type: &kind, From: &from, To: &l.cfg.RaftID, Term: &term})
}

// onMasterTerm starts another election if this node leads in an earlier term than a master that some node knows. All
// voters have lost that later term with their disks, and nodes that know it would refuse this master as an outdated
// one.
func (l *Log) onMasterTerm(ctx *runtime.Context, m *messages.MasterTerm) {
	if l.node == nil || !l.leading || m.Term <= l.term || m.Term > logconf.MaxTerm {
		return
	}
	ctx.Log().Warn("other nodes know a master of a later term and refuse this one, so a new one is being elected. "+
		"Were the disks of all voters restored from an older state?",
		"term", l.term, "known", m.Term)
	l.seeTerm(l.cfg.RaftID, m.Term)
	l.advanceAll(ctx)
}
