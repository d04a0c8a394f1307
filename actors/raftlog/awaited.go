package raftlog

import (
	"go.etcd.io/raft/v3"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/cluster/restored"
)

// awaitCommitted is called every tick. When the wait is over, the voters in contact elect the one with the newest log.
// The missing changes are replayed when a node that has them returns (recovery.Redo).
func (l *Log) awaitCommitted(ctx *runtime.Context) {
	end := l.ownLog().End()
	candidate := logconf.Voter(l.conf, l.cfg.RaftID) && !l.loneVoter.Waiting()
	if !l.history.MustAwait(l.leader != raft.None, candidate, end) {
		return
	}
	if l.incomingSnapshot != nil {
		return // the snapshot may have the missing entry
	}
	if l.applied > end.Index {
		// The catalog has installed a snapshot that Raft refused, because a new term had begun. At the next start the
		// log continues after that snapshot.
		ctx.Runtime().Halt(model.Errorf(model.CodeUnavailable, "follow the log",
			"this node's log stops at entry %d, but its catalog has a snapshot of entry %d: %w", end.Index, l.applied,
			runtime.ErrStartAgain))
		return
	}
	group := restored.Group{
		Conf: l.conf, Nodes: l.peers.nodes, InContact: func(id uint64) bool { return l.inContact(ctx, id) },
	}
	a := l.history.Await(group, end, l.cfg.Tick, ctx.Now())
	if a == nil {
		return
	}
	ctx.Log().Warn("the cluster continues without the newest changes: no reachable voter has them; "+
		"they will be replayed when a node that has them returns",
		"probably_on", a.ProbablyOn, "committed", a.Committed.Index, "newest_here", a.Newest.Index)
	l.raiseTerm(ctx)
	l.history.Abandon(a)
}
