package raftlog

import (
	"fmt"

	"tiercel/actors/runtime"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// onHeartbeatAck gives up the log if the master says that this node was removed from it. The log itself cannot tell,
// because the leader sends nothing to a node that it has removed. The node restarts as a worker without a log, so that
// no read, check or command takes its outdated catalog for a current one.
func (l *Log) onHeartbeatAck(ctx *runtime.Context, a *messages.HeartbeatAck) {
	id := l.cfg.Identity()
	if l.node == nil || l.givingUp || !id.HeldLog || a.EpochGeneration != id.Generation {
		return
	}
	// The acknowledgement may be older than this node's return to the log.
	followsLeader := l.leading || ctx.Now().Sub(l.silence.leaderAt) < silentIntervals*l.interval()
	if followsLeader || l.committed > a.WithoutLogAt || a.EpochTerm < l.term {
		return
	}
	l.givingUp = true
	update := l.cfg.UpdateNode
	ctx.Offload(func() any {
		return &removalNoted{update(func(n *datadir.NodeFile) { n.GaveUpLog = datadir.RemovedFromLog })}
	})
}

type removalNoted struct{ err error }

// onRemovalNoted restarts the node. Nothing is wrong with it, so its clients' transfers may end first.
func (l *Log) onRemovalNoted(ctx *runtime.Context, m *removalNoted) {
	if m.err != nil { // the master repeats its notice after the restart
		ctx.Log().Error("cannot record in node.yaml that this node has left the log", "error", m.err)
	}
	reason := fmt.Errorf("this node is no longer a voter or a standby, and restarts without its log: %w",
		runtime.ErrStartAgain)
	if l.cfg.Restart == nil {
		ctx.Runtime().Halt(reason)
		return
	}
	l.cfg.Restart(reason)
}
