package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// maxTermStep bounds how far the first election after a start raises the term.
const maxTermStep = 1000

// termStep returns by how much the first election after a start raises the term. If all disks were restored from an
// older state, the next terms were used before, and logs of equal terms would be taken for one.
func termStep(ctx *runtime.Context) uint64 { return 1 + ctx.Rand()%maxTermStep }

// raiseTerm is called before this node campaigns. If it has heard no leader since its start, it does not know which
// terms were used, so it skips some.
func (l *Log) raiseTerm(ctx *runtime.Context) {
	if l.history.hadLeader {
		return
	}
	for _, id := range slices.Concat(l.conf.Voters, l.conf.Learners) {
		if id != l.cfg.RaftID {
			l.history.hadLeader = true
			l.seeTerm(id, max(l.state.GetTerm(), l.history.floor.Term)+termStep(ctx))
			return
		}
	}
}

// skipUsedTerms is called before this node answers a candidate. If its disk was restored, it may have voted in the
// candidate's term before its start. Unless a leader or all other voters have shown that it has not, it skips some
// terms. Raft then refuses the candidate, which campaigns again in a later term.
func (l *Log) skipUsedTerms(ctx *runtime.Context, request *raftpb.Message) {
	mayHaveUsedIt := func(id uint64) bool {
		term, known := l.history.firstTerms[id]
		return id != l.cfg.RaftID && id != request.GetFrom() && (!known || term >= request.GetTerm())
	}
	if !l.history.hadLeader && request.GetTerm() >= l.state.GetTerm() &&
		slices.ContainsFunc(slices.Concat(l.conf.Voters, l.conf.VotersOutgoing), mayHaveUsedIt) {
		l.history.hadLeader = true
		l.seeTerm(l.cfg.RaftID, request.GetTerm()+termStep(ctx))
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
