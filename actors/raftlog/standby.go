package raftlog

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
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

// currentStandby returns the state of the standby. If there are several, the longest log counts. A node that does not
// lead knows nothing about other logs, so it confirms nothing.
func (l *Log) currentStandby(ctx *runtime.Context) standbyState {
	now := standbyState{isStandby: !l.leading || logconf.HasStandby(l.conf)}
	if l.leading && now.isStandby {
		if !l.handover.proposed && ctx.Now().After(l.handover.until) {
			l.handover = handover{}
		}
		l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if id != l.cfg.RaftID && !slices.Contains(l.handover.leaving, id) {
				now.match, now.inContact = max(now.match, p.Match), now.inContact || l.inContact(ctx, id)
			}
		})
	}
	return now
}

// onStandbyMatch answers a starting coordinator.
func (l *Log) onStandbyMatch(ctx *runtime.Context) {
	l.standby = l.currentStandby(ctx)
	ctx.Reply(l.standby.message())
}

// reportStandby tells the coordinator when the state of the standby changes. Commits of tier 1 wait until the standby
// has them, because a take-over continues from its log.
func (l *Log) reportStandby(ctx *runtime.Context) {
	if now := l.currentStandby(ctx); l.leading && now != l.standby {
		l.standby = now
		ctx.Send(ctx.Runtime().Local(messages.CoordinatorPath), now.message())
	}
}

// handover is the removal of some learners of a sole voter. They confirm no more writes.
type handover struct {
	leaving  []uint64
	index    uint64 // no later entry was acknowledged because of a leaving learner
	until    time.Time
	proposed bool // the removal may be applied at any time, so the handover no longer expires
}

// handoverTimeout limits how long a stalled successor blocks tier 1. The master repeats a change at least every 3 s.
const handoverTimeout = 10 * time.Second

// handOver begins or continues a handover, if a change needs one. It returns an error until a learner that stays has
// every acknowledged write; the master then repeats the change.
func (l *Log) handOver(now time.Time, m *messages.ChangeVoters, progress map[uint64]*messages.LogProgress) error {
	next, reached := handover{index: progress[l.cfg.RaftID].GetMatch(), until: now.Add(handoverTimeout)}, uint64(0)
	for _, id := range l.conf.Learners {
		if slices.Contains(m.Learners, id) || slices.Contains(m.Voters, id) {
			reached = max(reached, progress[id].GetMatch())
		} else {
			next.leaving, next.index = append(next.leaving, id), max(next.index, progress[id].GetMatch())
		}
	}
	switch {
	case !l.alone() || len(next.leaving) == 0 || len(next.leaving) == len(l.conf.Learners):
		l.handover = handover{}
	case !slices.Equal(next.leaving, l.handover.leaving):
		l.handover = next
	}
	if reached < l.handover.index {
		return model.Errorf(model.CodeConflict, "change voters", "the log of the next standby is at %d, behind %d",
			reached, l.handover.index)
	}
	return nil
}
