package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// newStandbyRig returns the sole voter of four nodes. Node 2 is its standby.
func newStandbyRig(t *testing.T) (*rig, *member) {
	r := newRig(t, 1, 4, 1)
	m := r.leader()
	m.wantLearners(2)
	n := r.command()
	r.until("the standby does not catch up", func() bool { return r.members[1].applied(n) })
	return r, m
}

// wantLearners asks a sole voter to change its learners, without waiting for the answer.
func (m *member) wantLearners(ids ...uint64) {
	m.ask(&messages.ChangeVoters{Header: &messages.Header{}, Voters: []uint64{m.id}, Learners: ids, Cause: "test"})
}

// askStandby asks what a starting coordinator asks.
func (m *member) askStandby() *messages.StandbyMatch {
	m.standby = nil
	m.ask(&messages.StandbyMatch{})
	m.rig.until("no answer", func() bool { return m.standby != nil })
	return m.standby
}

func TestStandby_CountsWhileSeveralLearnersAreAdded(t *testing.T) {
	r, m := newStandbyRig(t)
	m.commitLearners(2, 3, 4)
	r.until("no joint configuration", func() bool { return logconf.Joint(m.log.conf) })
	r.world.Run(2 * rigTick)
	assert.True(t, m.askStandby().Standing)
	assert.True(t, logconf.Joint(m.log.conf))
}

func TestStandby_CountsFromTheFirstMomentOfATerm(t *testing.T) {
	r, m := newStandbyRig(t)
	r.world.Run(time.Second)
	r.members[1].node.Crash(false)
	m.restart(false)
	r.leader()
	answer := m.askStandby()
	assert.True(t, answer.Standing)
	assert.Zero(t, answer.Match)
}

func TestStandby_ConfirmsAgainIfItsSuccessorStalls(t *testing.T) {
	r, m := newStandbyRig(t)
	m.wantLearners(2, 3)
	r.world.Run(time.Second)
	r.members[2].node.Crash(false)
	r.command()
	m.wantLearners(3)
	r.world.Run(time.Second)
	assert.Equal(t, []uint64{2, 3}, m.log.conf.Learners)
	assert.Less(t, m.askStandby().Match, m.now.applied)

	r.world.Run(logconf.ReplacementTimeout)
	assert.Equal(t, m.now.applied, m.askStandby().Match)
}

// The removal of node 3 waits behind a write that only node 3 has. The master then prefers node 3 after all.
func TestStandby_ConfirmsNothingWhileItsRemovalWaitsForTheDisk(t *testing.T) {
	r, m := newStandbyRig(t)
	m.wantLearners(2, 3)
	r.world.Run(time.Second)
	r.members[1].node.Crash(false)
	before := m.now.applied

	m.node.SlowDisk(2*logconf.ReplacementTimeout, time.Hour)
	write := m.propose()
	m.wantLearners(2)
	require.True(t, r.world.RunUntil(func() bool { return m.applied(write) }, time.Hour))
	r.world.Run(rigTick)
	require.Equal(t, before, m.askStandby().Match, "a proposed removal does not expire")

	m.wantLearners(3)
	r.world.Run(rigTick)
	require.Equal(t, []uint64{2, 3}, m.log.conf.Learners)
	assert.Equal(t, before, m.askStandby().Match, "node 2 lacks the write")

	require.True(t, r.world.RunUntil(func() bool { return len(m.log.conf.Learners) == 1 }, time.Hour))
	assert.Equal(t, []uint64{2}, m.log.conf.Learners)
}

// The master asks for this if it has not yet seen that node 3 was removed.
func TestStandby_IsNotReplacedByANodeThatIsNoMember(t *testing.T) {
	r, m := newStandbyRig(t)
	r.world.Run(time.Second)
	assert.Contains(t, m.change([]uint64{1}, []uint64{3}).GetMessage(), "not a member")
	assert.Equal(t, m.now.applied, m.askStandby().Match)
	assert.Nil(t, m.change([]uint64{1}, nil), "the last standby may be removed")
}

// The log may end with the removal of that standby, proposed before the restart.
func TestStandby_ConfirmsNothingBeforeEarlierTermsAreApplied(t *testing.T) {
	r, m := newStandbyRig(t)
	r.world.Run(time.Second)
	m.restart(false)
	r.until("no election", func() bool { return m.leading.GetLeading() })
	m.mute = true
	r.world.Run(time.Second)
	require.False(t, m.leads())
	assert.Zero(t, m.askStandby().Match)

	m.mute = false
	m.propose()
	r.world.Run(time.Second)
	assert.Equal(t, m.now.applied, m.askStandby().Match)
}
