package raftlog

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/messages"
)

// succession remembers how this node came to lead and whether its predecessor fell silent.
type succession struct {
	leaderSeenAt time.Time // the last sign of a working leader, this node included; zero: none since the start
	offered      uint64    // the term for which a leader has handed over to this node
	election     *messages.Election
}

// observe notes a message of Raft that this node has received in a term.
func (s *succession) observe(m *raftpb.Message, term uint64, now time.Time) {
	if m.GetTerm() < term {
		return
	}
	switch m.GetType() {
	case raftpb.MessageType_MsgApp, raftpb.MessageType_MsgHeartbeat:
		s.leaderSeenAt = now
	case raftpb.MessageType_MsgTimeoutNow:
		s.leaderSeenAt = now
		s.offered = m.GetTerm() + 1
	}
}

// win notes that this node leads a term and has applied an entry of it.
func (s *succession) win(term uint64, now time.Time) {
	if s.leaderSeenAt.IsZero() {
		s.election = &messages.Election{Cause: messages.Election_STARTED}
		return
	}
	cause := messages.Election_SILENCE
	if term == s.offered {
		cause = messages.Election_HANDED_OVER
	}
	s.election = &messages.Election{Cause: cause, LeaderlessMs: uint64(max(1, now.Sub(s.leaderSeenAt).Milliseconds()))}
}
