package raftlog

import (
	"tiercel/actors/runtime"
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
	if followsLeader || l.committed > a.WithoutLogAt || a.EpochTerm < l.term {
		return
	}
	if l.diskBusy || l.snapshotting {
		return // the files cannot move yet, and the next heartbeat brings the notice again
	}
	l.givingUp = true
	ctx.Send(ctx.Runtime().Local(messages.NodePath), &messages.LogLeft{})
}
