package raftlog

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/election"
	"tiercel/cluster/health"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// This file detects lost contact after silentIntervals heartbeat intervals, which is before Raft's own timeouts.
//
// A voter that no longer hears the leader forgets it, and campaigns after a delay that grows with its rank. The master
// ranks the voters, so the best one campaigns first and usually wins without a split vote. Shifting Raft's ticks by
// rank would not achieve that: a follower ignores pre-votes for a whole election timeout after it has last heard the
// leader, unless it is told to forget that leader.
//
// A leader that no longer hears a quorum is "cut off". It stops serving and falls silent, so that it is replaced as
// quickly as a dead one.
//
// All this affects only when elections happen. Their safety rests on Raft, whose timeouts remain as a fallback.

// silence is the state of that failure detection.
type silence struct {
	// As a follower. leaderSeen ends a period of silence.
	leaderSeenAt time.Time // when a leader was last heard; renewed at each tick while this node leads
	campaignAt   time.Time // when this node campaigns next; zero until it has noticed the silence
	silentLeader uint64    // Raft id of the last leader that fell silent

	// This node's votes, for itself or for another candidate.
	votedAt    time.Time // when it last voted
	votedTerm  uint64    // the term of that vote
	termsVoted int       // in how many terms it has voted since it last heard a leader

	ranks     map[uint64]uint32 // of the eligible candidates, by Raft id; 0 is the best
	ranksTerm uint64            // the term of the master that has sent the ranks

	cutOff bool // this node leads, but has no contact with a quorum
}

func newSilence() silence { return silence{ranks: make(map[uint64]uint32)} }

const (
	// silentIntervals is the number of heartbeat intervals without a message after which a member is out of contact.
	silentIntervals = 3
	// campaignRetryTicks is the time between two campaigns of one node, in addition to the delay of its rank.
	campaignRetryTicks = 6
	// maxBackoffDoublings limits the backoff after a vote. Raft's own election timeout would end a longer wait anyway.
	maxBackoffDoublings = 4
)

// leaderSeen records a sign of life from the leader. It cancels the planned campaign and resets the backoff.
func (s *silence) leaderSeen(now time.Time) {
	s.leaderSeenAt = now
	s.campaignAt = time.Time{}
	s.termsVoted = 0
}

// recordVote records a vote of this node. A candidate's requests to several voters count as one vote.
func (s *silence) recordVote(term uint64, now time.Time) {
	if term != s.votedTerm {
		s.termsVoted++
	}
	s.votedAt = now
	s.votedTerm = term
}

// onCandidateRanks stores the order in which the voters campaign, unless a later master has already sent one.
func (l *Log) onCandidateRanks(m *messages.CandidateRanks) {
	if m.EpochTerm < l.silence.ranksTerm {
		return
	}
	l.silence.ranksTerm = m.EpochTerm
	clear(l.silence.ranks)
	for _, candidate := range m.Candidates {
		eligible := candidate.Refusal == "" // otherwise Refusal says why the voter should not become master
		if candidate.RaftId != 0 && eligible {
			l.silence.ranks[candidate.RaftId] = candidate.Rank
		}
	}
}

// campaignRank returns this node's place in the order of campaigns, from 0. Each place adds about two ticks of delay.
func (l *Log) campaignRank() uint32 {
	rank, ranked := l.silence.ranks[l.cfg.RaftID]
	if !ranked {
		// Voters without a rank come after all others, in the order of the configuration. They need distinct places:
		// after a restart of the cluster no voter has a rank, and they would all campaign simultaneously.
		position := max(0, slices.Index(l.conf.Voters, l.cfg.RaftID))
		return uint32(len(l.conf.Voters) + position)
	}
	leaderRank, leaderRanked := l.silence.ranks[l.silence.silentLeader]
	if leaderRanked && leaderRank < rank {
		rank-- // nobody needs to wait for the turn of the silent leader
	}
	return rank
}

// discountLateTick moves the times at which members were last heard forward by the lateness of the current tick. While
// this process was paused or got no processor time, it could hear nobody. Counting that time would make it campaign
// against a healthy leader, or stop serving as one.
func (l *Log) discountLateTick(now time.Time) {
	late := now.Sub(l.tickDue)
	if l.tickDue.IsZero() || late <= 0 {
		return
	}
	l.silence.leaderSeenAt = health.Later(l.silence.leaderSeenAt, late, now) // never beyond now
	for id, seenAt := range l.peers.lastSeen {
		l.peers.lastSeen[id] = health.Later(seenAt, late, now)
	}
}

// watchSilence runs at every tick. It checks a leader's contact with its quorum, and a follower's with the leader.
func (l *Log) watchSilence(ctx *runtime.Context) {
	l.checkContact(ctx)
	l.awaitCommitted(ctx) // may end the wait for an entry that no reachable voter has, and so make this node electable
	l.reportLeaderless(ctx)

	now := ctx.Now()
	if l.ownTermApplied && !l.silence.cutOff {
		// This node is a working master. The next election reports for how long the cluster had none.
		l.succession.leaderSeenAt = now
	}
	if l.leading {
		// A leader hears itself. Otherwise it would find the leader silent, and campaign, as soon as it steps down.
		l.silence.leaderSeen(now)
		l.transferLeadIfRestored(ctx)
		return
	}

	leaderSilent := now.Sub(l.silence.leaderSeenAt) >= silentIntervals*l.heartbeatInterval()
	if leaderSilent && l.mayCampaign(now) {
		l.campaignInTurn(ctx, now)
	}
}

// mayCampaign reports whether this node is in a state in which it can stand for election.
func (l *Log) mayCampaign(now time.Time) bool {
	switch {
	case !logconf.Voter(l.conf, l.cfg.RaftID) || l.replacedAsVoter():
		return false
	case l.incomingSnapshot != nil:
		return false // its log is outdated, and is about to be replaced by the leader's snapshot
	case l.ready != nil:
		return false // an append is pending, and Raft can send no request for a vote until the disk has finished it
	case l.loneVoter.Waiting():
		return false // as the sole voter it would win before it has fetched the entries that only its learners have
	}
	return l.electable(now) // false if it lacks a committed entry, or has just found that its disk was restored
}

// replacedAsVoter reports whether this node has probably lost its vote, although its own log still lists it as a voter.
// The evidence is a ranking without this node, from a master of a later term than this log has seen. The ranking
// arrives with the acknowledgement of a worker heartbeat, independently of Raft, so it can be newer than the log. The
// result is also true for a voter that this master has found ineligible, because onCandidateRanks stores no rank for
// it. It only prevents the early campaign: Raft still campaigns at its own election timeout.
func (l *Log) replacedAsVoter() bool {
	_, ranked := l.silence.ranks[l.cfg.RaftID]
	fromLaterMaster := l.silence.ranksTerm > l.term
	othersAreRanked := len(l.silence.ranks) > 0 // if no voter is eligible, the ranking excludes none
	return fromLaterMaster && othersAreRanked && !ranked
}

// campaignInTurn runs at every tick while the leader is silent. The first call plans a campaign. Later calls start it
// when it is due, and repeat it until a leader is heard.
func (l *Log) campaignInTurn(ctx *runtime.Context, now time.Time) {
	s := &l.silence
	if s.campaignAt.IsZero() {
		l.forgetSilentLeader(ctx) // first, because it changes this node's rank
		s.campaignAt = now.Add(election.CampaignDelay(l.campaignRank(), l.cfg.Tick))
	}
	if now.Before(s.campaignAt) {
		return
	}

	// A campaign right after a vote could depose the candidate that this node has just elected. An election needs a
	// round trip and a sync, which may be slow, so the wait doubles with each election that has failed.
	retryAfter := campaignRetryTicks*l.cfg.Tick + election.CampaignDelay(l.campaignRank(), l.cfg.Tick)
	failedElections := max(s.termsVoted-1, 0) // the newest one may still succeed
	backoff := retryAfter << min(failedElections, maxBackoffDoublings)
	if now.Sub(s.votedAt) < backoff {
		return
	}

	// One campaign may not be enough, because voters that have not yet forgotten the old leader ignore it.
	s.campaignAt = now.Add(retryAfter)
	l.raiseTerm(ctx) // skips the terms that this node may have used and forgotten, if its disk was restored
	if err := l.node.Campaign(); err != nil {
		ctx.Log().Warn("this node cannot campaign", "error", err)
	}
}

// forgetSilentLeader lets Raft grant pre-votes, so that a voter with a better rank can win before this node's turn.
func (l *Log) forgetSilentLeader(ctx *runtime.Context) {
	if l.leader == raft.None {
		return
	}
	l.silence.silentLeader = l.leader
	ctx.Log().Warn("the master is silent", "leader", l.peers.nodes[l.leader], "rank", l.campaignRank())
	_ = l.node.ForgetLeader() // never fails
}

// checkContact updates silence.cutOff. A leader that is cut off fails its waiting reads, and the node actor stops the
// master's actors. In Raft it remains the leader, so it resumes without an election if the contact returns in time. The
// contact can return although this leader is silent, because followers without a leader send frames to all members
// (sendHello).
func (l *Log) checkContact(ctx *runtime.Context) {
	cutOff := l.leading && !logconf.Quorum(l.conf, func(id uint64) bool { return l.inContact(ctx, id) })
	if cutOff == l.silence.cutOff {
		return
	}
	l.silence.cutOff = cutOff
	if cutOff {
		ctx.Log().Warn("this master has lost contact with a majority of the voters and stops serving")
		l.dropReads(ctx)
	}
	l.announceLeadership(ctx)
}

// mustWithhold reports whether an outgoing message of Raft must be dropped.
func (l *Log) mustWithhold(ctx *runtime.Context, m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MessageType_MsgVote, raftpb.MessageType_MsgPreVote:
		// Raft also campaigns on its own election timeout, without asking mayCampaign.
		return !l.electable(ctx.Now())
	case raftpb.MessageType_MsgHeartbeat, raftpb.MessageType_MsgApp:
		// If only the direction towards this leader is broken, its messages would keep the followers loyal to a leader
		// that can commit nothing. Without them they elect another one. Raft resends them if the contact returns.
		return l.leading && l.silence.cutOff
	default:
		return false
	}
}

// inContact reports whether a member is this node, or was heard within the last silentIntervals heartbeat intervals.
func (l *Log) inContact(ctx *runtime.Context, id uint64) bool {
	return id == l.cfg.RaftID || ctx.Now().Sub(l.peers.lastSeen[id]) < l.contactWindow()
}
