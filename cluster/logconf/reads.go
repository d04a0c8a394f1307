package logconf

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// readNumberBytes is the size of the context of a heartbeat that confirms reads. Raft numbers the reads of each term,
// sends the highest number in little-endian order, and the followers return it (read_only.go in go.etcd.io/raft).
const readNumberBytes = 8

// SentReads is the highest read number that a node has sent in its latest term as a leader. Raft does not check the
// returned number, and panics if a majority confirms a read that it has not begun. The zero value is ready to use.
type SentReads struct{ term, highest uint64 }

// Observe notes the messages of a Ready. Call it before they are sent.
func (s *SentReads) Observe(outgoing []*raftpb.Message) {
	for _, m := range outgoing {
		if m.GetType() != raftpb.MessageType_MsgHeartbeat || len(m.GetContext()) != readNumberBytes {
			continue
		}
		if m.GetTerm() != s.term {
			*s = SentReads{term: m.GetTerm()}
		}
		s.highest = max(s.highest, binary.LittleEndian.Uint64(m.GetContext()))
	}
}

// Refusal returns why a leader must not pass a message to Raft, or "". Raft ignores the confirmations of other terms
// than its current one, which may be from before a restart.
func (s *SentReads) Refusal(m *raftpb.Message, term uint64) string {
	if m.GetType() != raftpb.MessageType_MsgHeartbeatResp || m.GetTerm() != term || len(m.GetContext()) == 0 {
		return ""
	}
	if len(m.GetContext()) != readNumberBytes {
		return fmt.Sprintf("its read number has %d bytes instead of %d", len(m.GetContext()), readNumberBytes)
	}
	if n := binary.LittleEndian.Uint64(m.GetContext()); s.term != term || n > s.highest {
		return fmt.Sprintf("it confirms read %d, which this leader has not sent", n)
	}
	return ""
}
