package logconf

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// peerMessageTypes are the kinds of messages that members of a log send each other. Other kinds are local, or would let
// a peer propose entries or control this node.
var peerMessageTypes = map[raftpb.MessageType]bool{
	raftpb.MessageType_MsgApp: true, raftpb.MessageType_MsgAppResp: true, raftpb.MessageType_MsgSnap: true,
	raftpb.MessageType_MsgVote: true, raftpb.MessageType_MsgVoteResp: true, raftpb.MessageType_MsgPreVote: true,
	raftpb.MessageType_MsgPreVoteResp: true,
	raftpb.MessageType_MsgHeartbeat:   true, raftpb.MessageType_MsgHeartbeatResp: true,
	raftpb.MessageType_MsgTimeoutNow: true, raftpb.MessageType_MsgReadIndex: true,
	raftpb.MessageType_MsgReadIndexResp: true,
}

// Limits far above any real index or term. Larger values from a peer could overflow and crash Raft; a bad term would do
// so at every later election.
const maxIndex, MaxTerm = 1 << 62, 1 << 62

// Refusal returns why a peer's message must not be passed to Raft, or "". last is the last index of the local log. Raft
// trusts its peers, so a bad message could crash the process or make unwritten entries count as written.
func Refusal(m *raftpb.Message, self, last uint64) string {
	switch from := m.GetFrom(); {
	case from == 0 || from == self || raft.IsLocalMsgTarget(from):
		return "its sender is not another voter or learner"
	case m.Type == nil || !peerMessageTypes[m.GetType()]:
		return fmt.Sprintf("voters and learners do not send each other %s", m.GetType())
	// Raft takes a message without a term for a local one, and skips its checks of the term.
	case m.GetTerm() == 0 && m.GetType() != raftpb.MessageType_MsgReadIndex &&
		m.GetType() != raftpb.MessageType_MsgReadIndexResp:
		return "it has no term"
	case m.GetTerm() > MaxTerm:
		return fmt.Sprintf("its term is %d, which no election can have reached", m.GetTerm())
	case m.GetTerm() != 0 && m.GetType() == raftpb.MessageType_MsgReadIndex:
		return "it has a term, but Raft forwards such a request without one" // Raft would panic
	}
	switch m.GetType() {
	case raftpb.MessageType_MsgHeartbeat:
		// Raft would panic on a commit index beyond its log.
		if m.GetCommit() > last {
			return fmt.Sprintf("it says that %d is committed, and the log here ends at %d", m.GetCommit(), last)
		}
	case raftpb.MessageType_MsgSnap:
		return refuseSnapshot(m.GetSnapshot().GetMetadata())
	case raftpb.MessageType_MsgApp:
		return refuseEntries(m)
	}
	return ""
}

// refuseEntries requires consecutive indexes, and terms that neither fall nor exceed the message's term.
func refuseEntries(m *raftpb.Message) string {
	index := m.GetIndex()
	term := m.GetLogTerm()
	for _, e := range m.GetEntries() {
		index++
		if e.GetIndex() != index {
			return fmt.Sprintf("entry %d stands where %d belongs", e.GetIndex(), index)
		}
		if e.GetTerm() < term || e.GetTerm() > m.GetTerm() {
			return fmt.Sprintf("entry %d is of term %d, after %d, in a message of %d", index, e.GetTerm(),
				term, m.GetTerm())
		}
		term = e.GetTerm()
	}
	return ""
}

// refuseSnapshot requires a plausible index and a valid set of voters.
func refuseSnapshot(meta *raftpb.SnapshotMetadata) string {
	conf := meta.GetConfState()
	switch {
	case meta.GetIndex() == 0 || len(conf.GetVoters()) == 0:
		return "its snapshot has no index or no voters"
	case meta.GetIndex() > maxIndex:
		return fmt.Sprintf("its snapshot ends at %d, which no log can have reached", meta.GetIndex())
	}
	changer := confchange.Changer{Tracker: tracker.MakeProgressTracker(1, 0), LastIndex: meta.GetIndex()}
	cfg, progress, err := confchange.Restore(changer, conf)
	if err == nil {
		changer.Tracker.Config = cfg
		changer.Tracker.Progress = progress
		// Raft makes the same comparison when it restores a snapshot, and panics if it fails.
		err = conf.Equivalent(changer.Tracker.ConfState())
	}
	if err != nil {
		return fmt.Sprintf("its snapshot has invalid voters: %v", err)
	}
	return ""
}
