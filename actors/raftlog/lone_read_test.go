package raftlog

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestLog_TheReadIndexOfALoneVoterCoversWhatItsLearnerHasApplied(t *testing.T) {
	r := newRig(t, 1, 2, 1)
	m, learner := r.leader(), r.members[1]
	require.Nil(t, m.change([]uint64{m.id}, []uint64{learner.id}))
	r.world.Run(2 * time.Second)

	// A large commit is delivered in pieces, and the next append delays the second piece.
	m.node.SlowDisk(100*time.Millisecond, time.Minute)
	large := &messages.Propose{Header: &messages.Header{}}
	for range 12 {
		large.Commands = append(large.Commands,
			&messages.Command{IdempotencyKey: strings.Repeat("k", deliverChunkBytes/10)})
	}
	m.ask(large)
	r.world.Run(50 * time.Millisecond)
	last := m.propose()
	r.until("the learner does not catch up", func() bool {
		require.GreaterOrEqual(t, m.readIndex, learner.now.applied, "a read at the voter would go back in time")
		return learner.applied(last)
	})
}
