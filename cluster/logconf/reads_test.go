package logconf

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/raft/v3/raftpb"
)

func withContext(kind raftpb.MessageType, term uint64, context []byte) *raftpb.Message {
	return message(kind, func(m *raftpb.Message) { m.Term, m.Context = &term, context })
}

func readNumber(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }

func TestSentReads_AcceptsOnlyConfirmationsOfReadsThatWereSent(t *testing.T) {
	const beat, response = raftpb.MessageType_MsgHeartbeat, raftpb.MessageType_MsgHeartbeatResp
	var sent SentReads
	sent.Observe([]*raftpb.Message{
		withContext(beat, 4, readNumber(9)), withContext(beat, 5, readNumber(3)), withContext(beat, 5, nil),
		withContext(response, 5, readNumber(7)),
	})
	for name, c := range map[string]struct {
		term, leaderTerm uint64
		context          []byte
		refused          bool
	}{
		"no read":                   {5, 5, nil, false},
		"an earlier read":           {5, 5, readNumber(2), false},
		"the last read":             {5, 5, readNumber(3), false},
		"a read that was not sent":  {5, 5, readNumber(4), true},
		"too few bytes":             {5, 5, []byte{1, 0, 0, 0}, true},
		"a response of an old term": {4, 5, readNumber(9), false},
		"a new term without reads":  {6, 6, readNumber(1), true},
	} {
		why := sent.Refusal(withContext(response, c.term, c.context), c.leaderTerm)
		assert.Equal(t, c.refused, why != "", name)
	}
}
