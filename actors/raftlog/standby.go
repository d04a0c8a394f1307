package raftlog

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// standbyState is how far the log of the standby reaches. isStandby does not describe this node: it is true if commits
// of tier 1 must wait for a standby.
type standbyState struct {
	isStandby, inContact bool
	match                uint64
}

func (l *Log) standbyMessage() *messages.StandbyMatch {
	s := l.standby
	return &messages.StandbyMatch{
		Standing: s.isStandby, Match: s.match, InContact: s.inContact, StalledVoters: l.stalledVoters,
	}
}

func (l *Log) sendStandby(ctx *runtime.Context) {
	if l.leading {
		ctx.Send(ctx.Runtime().Local(messages.CoordinatorPath), l.standbyMessage())
	}
}

// currentStandby returns the state of the standby. If there are several, the longest log counts. A node that does not
// lead knows nothing about other logs, so it confirms nothing. Neither does a new leader until it has applied the
// entries of earlier terms, which may remove a standby.
func (l *Log) currentStandby(ctx *runtime.Context) standbyState {
	// If this node does not lead, isStandby is true with a match of 0, so that no commit passes. False would tell the
	// coordinator that nothing has to wait.
	now := standbyState{isStandby: !l.leading || logconf.HasStandby(l.conf)}
	if l.leading && l.ownTermApplied && now.isStandby {
		// A standby that is being replaced confirms no more writes. That must not expire while its removal can still be
		// applied, or a write could be acknowledged that only the removed standby has.
		if !l.changePending() {
			l.replacement.Expire(ctx.Now())
		}
		l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if id != l.cfg.RaftID && !l.replacement.Leaving(id) {
				now.match = max(now.match, p.Match)
				now.inContact = now.inContact || l.inContact(ctx, id)
			}
		})
	}
	return now
}

// onStandbyMatch answers a starting coordinator.
func (l *Log) onStandbyMatch(ctx *runtime.Context) {
	l.standby = l.currentStandby(ctx)
	ctx.Reply(l.standbyMessage())
}

// reportStandby tells the coordinator when the state of the standby changes. Commits of tier 1 wait until the standby
// has them, because a take-over continues from its log.
func (l *Log) reportStandby(ctx *runtime.Context) {
	if now := l.currentStandby(ctx); l.leading && now != l.standby {
		l.standby = now
		l.sendStandby(ctx)
	}
}
