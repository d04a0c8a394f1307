package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/restored"
	"tiercel/messages"
)

// others returns all members except m.
func (r *rig) others(m *member) (out []*member) {
	for _, other := range r.members {
		if other != m {
			out = append(out, other)
		}
	}
	return out
}

func TestLog_AVoterThatHasForgottenSomethingStaysAsLongAsTheOthersAreNoMajority(t *testing.T) {
	for seed := range uint64(6) {
		r := newRig(t, seed, 3, 3)
		r.proposeMany(10)
		first := r.leader()
		forgetful, away := r.others(first)[0], r.others(first)[1]
		old := forgetful.copyDisk()
		r.proposeMany(10)
		away.node.Crash(false)
		if seed%2 == 0 {
			r.world.Run(time.Second) // the leader knows that it is down
		}
		forgetful.restoreDisk(old)
		last := r.command()
		r.until("it does not learn again what it had forgotten", func() bool { return forgetful.applied(last) })
		assert.True(t, forgetful.node.Up(),
			"seed %d: without it nothing can be committed: %v", seed, forgetful.node.Halted())
		assert.Empty(t, forgetful.file.GaveUpLog, "seed %d", seed)

		away.node.Restart()
		r.proposeMany(1)
	}
}

func TestLog_AVoterThatHasForgottenSomethingIsReplacedWhenTheOthersAreAMajority(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	r.proposeMany(10)
	forgetful := r.others(r.leader())[0]
	old := forgetful.copyDisk()
	r.proposeMany(10)
	r.world.Run(time.Second) // the leader knows who is there
	forgetful.restoreDisk(old)
	r.until("it keeps running with its old Raft id", func() bool { return !forgetful.node.Up() })
	assert.NotEmpty(t, forgetful.file.GaveUpLog)
}

func TestLog_AVoterThatStaysAfterAllDoesNotKeepAnotherFromBeingReplaced(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	r.proposeMany(10)
	leader := r.leader()
	stays, forgetful := r.others(leader)[0], r.others(leader)[1]
	old := forgetful.copyDisk()
	r.proposeMany(10)
	r.world.Run(time.Second) // the leader knows who is there
	stays.node.Pause(time.Second)
	for range 2 { // the other one speaks between
		leader.say(stays.id, func(m *messages.RaftMessages) { m.Messages, m.Hello, m.Leaving = nil, true, true })
		r.world.Run(20 * rigTick)
	}
	r.world.Run(2 * time.Second) // it has its log again, and says so
	forgetful.restoreDisk(old)
	r.until("it keeps running with its old Raft id", func() bool { return !forgetful.node.Up() })
	assert.True(t, stays.node.Up())
}

// Another voter may have what it has forgotten, and come back in a moment.
func TestLog_AVoterThatHasForgottenSomethingKeepsOutOfElectionsForAWhile(t *testing.T) {
	const interval = 10 * rigTick
	for seed := range uint64(12) {
		r := newRig(t, seed, 3, 3)
		r.proposeMany(10)
		old := r.leader()
		forgetful, other := r.others(old)[0], r.others(old)[1]
		old.node.Crash(false)
		forgetful.say(other.id, func(m *messages.RaftMessages) {
			m.Messages, m.Remembered = nil, forgetful.wal.Last()+1
		})
		r.world.Run(restored.AbstainIntervals*interval - rigTick)
		for _, m := range []*member{forgetful, other} {
			assert.False(t, m.leading.GetLeading(),
				"seed %d: %s was elected with the vote of one that has forgotten something", seed, m.name)
		}
		r.command()
	}
}

func TestLog_NobodyIsElectedWithoutWhatIsCommitted(t *testing.T) {
	for seed := range uint64(6) {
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
		knows.node.Crash(false)
		r.world.HealAll()
		lagging.say(forgetful.id, func(m *messages.RaftMessages) {
			m.Messages, m.Committed, m.CommittedTerm = nil, forgetful.now.applied, forgetful.now.term
		})
		forgetful.restoreDisk(old)
		r.world.Run(10 * time.Second)
		for _, m := range []*member{forgetful, lagging} {
			require.False(t, m.leading.GetLeading(), "seed %d: %s leads and lacks what was committed", seed, m.name)
		}
		knows.node.Restart()
		r.command()
		assert.Subset(t, r.leader().now.proposals, knows.now.proposals[:20], "seed %d", seed)
	}
}

func TestLog_ANodeThatStoodStillDoesNotCallItsMasterSilent(t *testing.T) {
	for seed := range uint64(12) {
		r := newRig(t, seed, 3, 3)
		r.proposeMany(1)
		for _, m := range r.others(r.leader()) {
			before := m.changes
			m.node.Pause(2 * time.Second)
			r.world.Run(4 * time.Second)
			assert.Equal(t, before, m.changes, "seed %d: for a moment there was no master for %s", seed, m.name)
		}
	}
}
