package raftlog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// leaderless is for how long there has been no leader, and the reason that was reported for it.
type leaderless struct {
	since    time.Time // zero if there is a leader
	reported string
}

// leaderlessAfter is longer than an election takes, and longer than the time between two requests for votes.
const leaderlessAfter = 3 * time.Second

// reportLeaderless is called every tick. If there has been no leader for a while, it logs why and tells the member
// actor.
func (l *Log) reportLeaderless(ctx *runtime.Context) {
	s := &l.leaderless
	now := ctx.Now()
	if !l.hasNoLeader(now) {
		*s = leaderless{}
		return
	}
	if s.since.IsZero() {
		s.since = now
	}
	if now.Sub(s.since) < l.leaderlessWindow() {
		return
	}
	reported := l.leaderlessReason(now)
	if reported == s.reported {
		return
	}
	s.reported = reported
	// An obstacle was reported earlier and has ended, so replace its text.
	if reported == "" {
		reported = "a master is being elected"
	} else {
		ctx.Log().Warn("nobody can be elected", "reason", reported)
	}
	ctx.Send(ctx.Runtime().Local(messages.NodePath), &messages.MasterReady{EpochTerm: l.term, Reason: reported})
}

// hasNoLeader reports whether this voter knows no leader, or this standby no longer hears the leader.
func (l *Log) hasNoLeader(now time.Time) bool {
	switch {
	case logconf.Voter(l.conf, l.cfg.RaftID):
		// cutOff means that this node still leads for Raft, but hears no quorum, and so serves nothing.
		return l.leader == raft.None || l.silence.cutOff
	case l.isStandby():
		// A learner never campaigns, so Raft keeps naming a leader that is gone. Only the silence shows it.
		return now.Sub(l.silence.leaderSeenAt) >= silentIntervals*l.heartbeatInterval()
	}
	return false
}

// isStandby reports whether this node is a learner in a cluster with a single voter. An operator can make it the
// master.
func (l *Log) isStandby() bool {
	return len(l.conf.Voters) == 1 && slices.Contains(l.conf.Learners, l.cfg.RaftID)
}

func (l *Log) leaderlessWindow() time.Duration {
	return max(leaderlessAfter, 2*silentIntervals*l.heartbeatInterval())
}

// leaderlessReason returns what keeps the voters from electing a leader, for people. It returns "" if nothing does:
// enough voters are in contact, and they do not wait for a committed entry that none of them has.
func (l *Log) leaderlessReason(now time.Time) string {
	// After its start, a sole voter waits for its standby, which may have entries that its own log has lost.
	if l.loneVoter.Waiting() {
		return l.loneVoter.Reason(l.conf, l.peers.nodes)
	}
	if l.isStandby() {
		return "the master is silent, and no other node votes; start it, or, if it is permanently lost, " +
			"run 'tiercel takeover' on this standby ('tiercel doctor' shows what that loses)"
	}
	heard := func(id uint64) bool {
		return id == l.cfg.RaftID || now.Sub(l.peers.lastSeen[id]) < l.leaderlessWindow()
	}
	if logconf.Quorum(l.conf, heard) {
		// With a quorum in contact, the only known obstacle is a committed entry that restored disks have lost.
		return cmp.Or(l.history.MarkReason(l.conf, heard), l.history.AwaitReason())
	}
	var missing []string
	for _, id := range l.conf.Voters {
		switch node, known := l.peers.nodes[id]; {
		case heard(id):
		case known:
			missing = append(missing, string(node))
		default:
			missing = append(missing, fmt.Sprintf("an unknown node with Raft id %x", id))
		}
	}
	slices.Sort(missing)
	all := len(l.conf.Voters)
	return fmt.Sprintf("there is no master: this node hears %d of the %d voters, and %d must agree; "+
		"start the others: %s (if they are running or lost, run 'tiercel doctor')", all-len(missing), all,
		all/2+1, strings.Join(missing, ", "))
}
