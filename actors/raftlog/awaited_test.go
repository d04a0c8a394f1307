package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/restored"
	"tiercel/messages"
)

// One voter lagged, one has an older disk, and the leader that knows more does not come back.
func TestLog_ACommittedEntryThatNoVoterInContactHasIsAwaitedAndThenGivenUp(t *testing.T) {
	for seed := range uint64(12) {
		r := newRig(t, seed, 3, 3)
		r.proposeMany(10)
		knows := r.leader()
		forgetful, lagging := r.others(knows)[0], r.others(knows)[1]
		old := forgetful.copyDisk()
		r.world.Isolate(lagging.node.ID())
		for range 10 {
			n := knows.propose()
			r.until("it is not committed", func() bool { return knows.applied(n) && forgetful.applied(n) })
		}
		r.world.Run(time.Second) // the lagging one misses its leader
		// The log continued in a later term, in which the forgetful node voted.
		term := lagging.term() + 1
		last := knows.now.applied
		knows.node.Crash(false)
		forgetful.restoreDisk(old)
		r.world.Run(10 * rigTick) // the logs are open
		notified := []*member{lagging}
		if seed%2 == 1 {
			notified = append(notified, forgetful) // so it asks for no votes before the other one does
		}
		for _, m := range notified {
			m.say(knows.id, func(m *messages.RaftMessages) {
				m.Messages, m.Committed, m.CommittedTerm, m.Last, m.LastTerm = nil, last, term, last, term
			})
		}
		r.world.HealAll()
		clear(r.meant) // what is given up is replaced

		led := func() bool { return forgetful.leads() || lagging.leads() }
		require.False(t, r.world.RunUntil(led, restored.AwaitAtLeast-time.Second),
			"seed %d: somebody leads without what was committed, and nobody waited", seed)
		require.NotNil(t, lagging.why, "seed %d", seed)
		assert.Contains(t, lagging.why.Reason, "probably on "+knows.name+"; start it", "seed %d", seed)
		require.True(t, r.world.RunUntil(led, time.Minute), "seed %d: two of three voters never have a master", seed)
		assert.Greater(t, r.leader().leading.Term, term,
			"seed %d: a vote of this term may have been given before", seed)
		r.command()
	}
}
