package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// newStandbyRig returns the sole voter of four nodes. Node 2 is its standby.
func newStandbyRig(t *testing.T) (*rig, *member) {
	r := newRig(t, 1, 4, 1)
	m := r.leader()
	m.ask(&messages.ChangeVoters{Header: &messages.Header{}, Voters: []uint64{1}, Learners: []uint64{2}, Cause: "test"})
	n := r.command()
	r.until("the standby does not catch up", func() bool { return r.members[1].applied(n) })
	return r, m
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
	wantLearners := func(ids ...uint64) {
		m.ask(&messages.ChangeVoters{Header: &messages.Header{}, Voters: []uint64{1}, Learners: ids, Cause: "test"})
		r.world.Run(time.Second)
	}
	wantLearners(2, 3)
	r.members[2].node.Crash(false)
	r.command()
	wantLearners(3)
	assert.Equal(t, []uint64{2, 3}, m.log.conf.Learners)
	assert.Less(t, m.askStandby().Match, m.now.applied)

	r.world.Run(logconf.ReplacementTimeout)
	assert.Equal(t, m.now.applied, m.askStandby().Match)
}
