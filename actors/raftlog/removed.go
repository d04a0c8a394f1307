package raftlog

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/catalog"
	"tiercel/messages"
)

// onHeartbeatAck gives up the log if the master says that this node was removed from it. The log itself cannot tell,
// because the leader sends nothing to a node that it has removed. The node actor then replaces this actor and the
// catalog by empty ones, so that no read, check or command takes the outdated catalog for a current one.
func (l *Log) onHeartbeatAck(ctx *runtime.Context, a *messages.HeartbeatAck) {
	id := l.cfg.Identity()
	if l.node == nil || !id.HeldLog || a.EpochGeneration != id.Generation {
		return
	}
	// The acknowledgement may be older than this node's return to the log.
	followsLeader := l.leading || ctx.Now().Sub(l.silence.leaderSeenAt) < silentIntervals*l.heartbeatInterval()
	if followsLeader || a.EpochTerm < l.term {
		return
	}
	if l.applied < l.committed {
		return // l.termStarts may be incomplete, and the next heartbeat brings the notice again
	}
	// Voters with restored disks may have removed this node while it was down. No leader will show it that its newest
	// entries were replaced, and it may be the only node that can replay them.
	own := l.ownLog().Committed
	if from := catalog.ReplacedFrom(a.TermStarts, l.termStarts, own.Term, own.Index); from != 0 {
		if !l.givingUp {
			l.giveUp(ctx, "the master", replacedReason(from, own), from)
		}
		return
	}
	if l.committed > a.WithoutLogAt {
		return
	}
	if l.diskBusy || l.snapshotting {
		return // the files cannot move yet, and the next heartbeat brings the notice again
	}
	l.givingUp = true
	ctx.Send(ctx.Runtime().Local(messages.NodePath), &messages.LogLeft{})
}
