package raftlog

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// standbyState is how far the log of the standby reaches.
type standbyState struct {
	isStandby, inContact bool
	match                uint64
}

func (s standbyState) message() *messages.StandbyMatch {
	return &messages.StandbyMatch{Standing: s.isStandby, Match: s.match, InContact: s.inContact}
}

// reportStandby tells the coordinator when the state of the standby changes. Commits of tier 1 wait until the standby
// has them, because a take-over continues from its log.
func (l *Log) reportStandby(ctx *runtime.Context) {
	var now standbyState
	if l.leading && len(l.conf.Voters) == 1 && !logconf.Joint(l.conf) && len(l.conf.Learners) > 0 {
		now.isStandby = true
		l.node.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
			if kind == raft.ProgressTypeLearner {
				now.match, now.inContact = max(now.match, p.Match), now.inContact || l.inContact(ctx, id)
			}
		})
	}
	if now != l.standby {
		l.standby = now
		ctx.Send(ctx.Runtime().Local(messages.CoordinatorPath), now.message())
	}
}
