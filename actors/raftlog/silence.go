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

// silence decides which voter campaigns when the leader is silent, and notices when this node leads without contact to
// a quorum. Both happen long before Raft's own timeouts.
//
// Delaying Raft's ticks would not do: followers that have heard the leader within an election timeout ignore pre-votes
// until they forget the leader themselves.
type silence struct {
	leaderAt   time.Time // when the leader was heard last
	campaignAt time.Time // zero: no campaign is due
	votedAt    time.Time // when this node last voted, for itself or another
	votedIn    uint64    // the term of that vote
	votes      int       // terms in which it has voted since it last heard a leader
	lost       uint64    // Raft id of the leader that fell silent
	ranks      map[uint64]uint32
	epoch      uint64 // term of the master that sent the ranks
	cutOff     bool   // leading without contact to a quorum
}

func newSilence() silence { return silence{ranks: make(map[uint64]uint32)} }

// silentIntervals is how many heartbeat intervals without a message make a member count as out of contact.
const silentIntervals = 3

// againTicks is the time between two campaigns of one node, in addition to the delay of its rank.
const againTicks = 6

// maxDoublings limits the back-off after a vote. Raft's own timeout ends a longer wait anyway.
const maxDoublings = 4

func (s *silence) leaderSeen(now time.Time) { s.leaderAt, s.campaignAt, s.votes = now, time.Time{}, 0 }

func (s *silence) voted(term uint64, now time.Time) {
	if term != s.votedIn {
		s.votes++
	}
	s.votedAt, s.votedIn = now, term
}

// onCandidateRanks stores the order in which voters campaign.
func (l *Log) onCandidateRanks(m *messages.CandidateRanks) {
	if m.EpochTerm < l.silence.epoch {
		return
	}
	l.silence.epoch = m.EpochTerm
	clear(l.silence.ranks)
	for _, c := range m.Candidates {
		if c.RaftId != 0 && c.Refusal == "" {
			l.silence.ranks[c.RaftId] = c.Rank
		}
	}
}

// rank returns this node's place in that order, without the leader that fell silent. Voters without a rank come last.
func (l *Log) rank() uint32 {
	own, ok := l.silence.ranks[l.cfg.RaftID]
	if !ok {
		// After a restart no voter has a rank. Without an order they would all campaign simultaneously.
		return uint32(len(l.conf.Voters) + max(0, slices.Index(l.conf.Voters, l.cfg.RaftID)))
	}
	if r, ok := l.silence.ranks[l.silence.lost]; ok && r < own {
		own-- // the lost leader does not campaign
	}
	return own
}

// discountDelay subtracts the delay of this tick from the silence of all members. While this process stood still, or
// got no processor time, it could hear no member, which says nothing about them.
func (l *Log) discountDelay(now time.Time) {
	late := now.Sub(l.tickDue)
	if l.tickDue.IsZero() || late <= 0 {
		return
	}
	l.silence.leaderAt = health.Later(l.silence.leaderAt, late, now)
	for id, seenAt := range l.peers.lastSeen {
		l.peers.lastSeen[id] = health.Later(seenAt, late, now)
	}
}

// watchSilence is called every tick. It campaigns when the leader is silent and it is this node's turn.
func (l *Log) watchSilence(ctx *runtime.Context) {
	l.checkContact(ctx)
	l.awaitCommitted(ctx)
	l.reportLeaderless(ctx)
	now, s := ctx.Now(), &l.silence
	if l.ownTermDone && !s.cutOff {
		l.succession.leaderSeenAt = now
	}
	if l.leading || !logconf.Voter(l.conf, l.cfg.RaftID) || l.install != nil || l.ready != nil ||
		l.loneVoter.Waiting() {
		if l.leading {
			s.leaderSeen(now)
			l.transferLeadIfRestored(ctx)
		}
		return
	}
	if now.Sub(s.leaderAt) < silentIntervals*l.interval() || l.outOfDate() || !l.electable(now) {
		return
	}
	if s.campaignAt.IsZero() {
		if l.leader != raft.None {
			s.lost = l.leader
			ctx.Log().Warn("the master is silent", "leader", l.peers.nodes[l.leader], "rank", l.rank())
			// This fails for a candidate, which has no leader to forget.
			_ = l.node.ForgetLeader()
		}
		s.campaignAt = now.Add(election.CampaignDelay(l.rank(), l.cfg.Tick))
	}
	// A campaign right after a vote could depose the candidate that this node has just elected. Votes need a
	// round trip and a sync, so the wait doubles with each election that has failed.
	again := againTicks*l.cfg.Tick + election.CampaignDelay(l.rank(), l.cfg.Tick)
	if now.Before(s.campaignAt) || now.Sub(s.votedAt) < again<<min(max(s.votes-1, 0), maxDoublings) {
		return
	}
	// Campaign again after a while until there is a leader: others may have forgotten the old one later than this node.
	s.campaignAt = now.Add(again)
	l.raiseTerm(ctx)
	if err := l.node.Campaign(); err != nil {
		ctx.Log().Warn("this node cannot campaign", "error", err)
	}
}

// outOfDate reports whether this node has lost its vote without knowing it. A master of a later term than this log
// knows does not list it as a candidate: it was replaced while it was offline.
func (l *Log) outOfDate() bool {
	_, ranked := l.silence.ranks[l.cfg.RaftID]
	return l.silence.epoch > l.term && len(l.silence.ranks) > 0 && !ranked
}

// checkContact stops a leader from serving as soon as it has no contact to a quorum, long before Raft makes it step
// down.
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
	l.announce(ctx)
}

// withheld reports whether a message of Raft must not be sent.
//
// A leader without contact to a quorum sends no heartbeats and entries. If only the way towards it is cut, its
// followers would otherwise follow a leader that can commit nothing. Without its messages they elect another one. Raft
// repeats what was withheld when the contact is back.
func (l *Log) withheld(ctx *runtime.Context, m *raftpb.Message) bool {
	t := m.GetType()
	if (t == raftpb.MessageType_MsgVote || t == raftpb.MessageType_MsgPreVote) && !l.electable(ctx.Now()) {
		return true // Raft campaigns by itself after a while, but this node must not be elected
	}
	return l.leading && l.silence.cutOff && (t == raftpb.MessageType_MsgHeartbeat || t == raftpb.MessageType_MsgApp)
}

func (l *Log) inContact(ctx *runtime.Context, id uint64) bool {
	return id == l.cfg.RaftID || ctx.Now().Sub(l.peers.lastSeen[id]) < l.contactWindow()
}
