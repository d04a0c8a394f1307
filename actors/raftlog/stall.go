package raftlog

import (
	"go.etcd.io/raft/v3"

	"tiercel/actors/runtime"
)

// Heartbeat intervals for which a catalog has applied none of the committed entries. After stalledIntervals its node is
// not offered leadership, and after resignIntervals it gives leadership up. The difference keeps voters that stall
// together from handing over to each other.
const stalledIntervals, resignIntervals = 10, 20

// stall measures for how long the catalog has made no progress, for example because the disk of its index is full.
type stall struct {
	applied uint64 // at the last tick
	ticks   int
}

// catalogLags reports whether the catalog is loading, stalled, or more than the window behind.
func (l *Log) catalogLags() bool {
	return !l.attached || l.window.overrun || l.stall.ticks >= stalledIntervals*l.cfg.HeartbeatTicks
}

// watchCatalog is called every tick. A leader with a stalled catalog can answer no write, so it transfers leadership.
func (l *Log) watchCatalog(ctx *runtime.Context) {
	if l.applied >= l.committed || l.applied != l.stall.applied {
		l.stall = stall{applied: l.applied}
		return
	}
	limit := resignIntervals * l.cfg.HeartbeatTicks
	l.stall.ticks++
	if l.stall.ticks == limit {
		ctx.Log().Warn("the catalog has stopped applying the log", "applied", l.applied, "committed", l.committed)
	}
	if l.stall.ticks < limit || !l.leading || l.node.BasicStatus().LeadTransferee != raft.None {
		return
	}
	if to := l.successor(ctx); to != 0 && l.transfer(ctx, to) == nil {
		ctx.Log().Warn("transferring leadership: the catalog of this node is stalled", "worker", l.peers.nodes[to])
	}
}
