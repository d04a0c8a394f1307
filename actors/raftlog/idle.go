package raftlog

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
)

// idleIntervals is how many heartbeat intervals without a commit make the log idle.
const idleIntervals = 2

// lastCommit is the commit index at the last tick, and when a tick first saw it.
type lastCommit struct {
	index uint64
	at    time.Time
}

// scheduleTick sets the next timer. An idle log takes the ticks of half an interval together, to save wake-ups.
func (l *Log) scheduleTick(ctx *runtime.Context) {
	now := ctx.Now()
	next := tick{}
	if l.lastCommit.index != l.committed {
		l.lastCommit = lastCommit{l.committed, now}
	}
	if l.idle(now) {
		next.skipped = max(0, l.cfg.HeartbeatTicks/2-1)
	}
	pause := time.Duration(1+next.skipped) * l.cfg.Tick
	l.tickDue = now.Add(pause)
	ctx.After(pause, next)
}

// idle reports whether the log has no work, and no member can come to count as silent within the next interval.
func (l *Log) idle(now time.Time) bool {
	overdue := func(seen time.Time) bool { return now.Sub(seen) >= (silentIntervals-1)*l.heartbeatInterval() }
	switch {
	case l.node == nil || l.ready != nil || l.incomingSnapshot != nil || l.applied < l.committed ||
		now.Sub(l.lastCommit.at) < idleIntervals*l.heartbeatInterval():
		return false
	case l.leading:
		return !slices.ContainsFunc(slices.Concat(l.conf.Voters, l.conf.VotersOutgoing, l.conf.Learners),
			func(id uint64) bool { return id != l.cfg.RaftID && overdue(l.peers.lastSeen[id]) })
	}
	return !logconf.Contains(l.conf, l.cfg.RaftID) || (l.leader != raft.None && !overdue(l.silence.leaderSeenAt))
}
