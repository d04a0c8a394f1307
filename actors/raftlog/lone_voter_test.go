package raftlog

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/vfs"
)

// newPair returns a single voter and a learner that has all proposed entries.
func newPair(t *testing.T, seed uint64, every int64) (r *rig, voter, standby *member) {
	r = newRig(t, seed, 2, 1, func(m *member) { m.every = every })
	voter, standby = r.members[0], r.members[1]
	r.leader()
	require.Nil(t, voter.change([]uint64{1}, []uint64{2}))
	r.proposeMany(20)
	return r, voter, standby
}

// proposeMany has commands logged that all members apply.
func (r *rig) proposeMany(n int) {
	r.t.Helper()
	last := uint64(0)
	for range n {
		last = r.command()
	}
	r.until("they are not everywhere", func() bool {
		return !slices.ContainsFunc(r.members, func(m *member) bool { return !m.applied(last) })
	})
}

// disk is what a member's disk had at some moment.
type disk struct {
	fs        *vfs.MemFS
	snapshots []state
}

func (m *member) copyDisk() disk { return disk{m.node.FS().Copy(), slices.Clone(m.snapshots)} }

// restoreDisk starts the member again with an earlier state of its disk.
func (m *member) restoreDisk(old disk) {
	m.node.Crash(false)
	m.snapshots = old.snapshots
	m.node.ReplaceDisk(old.fs, m.node.Incarnation())
	m.node.Restart()
}

func TestLog_ALoneVoterTakesWhatItHasForgottenFromItsStandbyBeforeItLeads(t *testing.T) {
	for name, every := range map[string]int64{"by entries": 1 << 40, "by a snapshot": 600} {
		t.Run(name, func(t *testing.T) {
			r, voter, standby := newPair(t, 1, every)
			old := voter.copyDisk()
			r.proposeMany(200)
			last := voter.wal.Last()
			newest := voter.propose()
			r.until("its standby does not get it", func() bool { return standby.wal.Last() > last })
			r.world.Isolate(standby.node.ID())
			r.until("it is not applied", func() bool { return voter.applied(newest) })
			require.False(t, standby.applied(newest),
				"the standby has confirmed it, and never heard that it is committed")
			all := slices.Clone(voter.now.proposals)
			standby.node.Crash(true)
			voter.restoreDisk(old)
			r.world.HealAll()
			r.world.Run(time.Second)
			assert.False(t, voter.leads(), "its standby has not answered")
			standby.node.Restart()
			assert.Same(t, voter, r.leader())
			assert.Equal(t, all, voter.now.proposals)
			r.proposeMany(1)
			assert.Equal(t, voter.now.proposals, standby.now.proposals)
			assert.True(t, standby.node.Up(), "%v", standby.node.Halted())
		})
	}
}

func TestLog_ALoneVoterLeadsWithoutAStandbyThatStaysSilent(t *testing.T) {
	r, voter, standby := newPair(t, 1, 1<<40)
	standby.node.Crash(false)
	voter.restart(true)
	var why *messages.MasterReady
	r.until("it does not say what it waits for", func() bool { why = voter.why; return why.GetReason() != "" })
	assert.Contains(t, why.Reason, "start n-2, or wait: without an answer this node leads after 5s")
	assert.False(t, voter.leads())
	assert.Same(t, voter, r.leader())
}

func TestLog_ALoneVoterWaitsLongerForAStandbyThatHasMore(t *testing.T) {
	r, voter, standby := newPair(t, 1, 1<<40)
	standby.node.Crash(false)
	voter.restart(true)
	r.world.Run(4 * time.Second)
	voter.say(standby.id, func(m *messages.RaftMessages) {
		m.Messages, m.Alone, m.Last, m.LastTerm = nil, true, voter.wal.Last()+100, 900
	})
	r.world.Run(4 * time.Second)
	assert.False(t, voter.leads(), "it knows that it has forgotten something, and 5 s have not passed since")
	assert.Same(t, voter, r.leader())
}

// A standby that was just made has no log.
func TestLog_ALoneVoterDoesNotWaitForAStandbyThatCannotTell(t *testing.T) {
	r, voter, standby := newPair(t, 1, 1<<40)
	standby.node.Crash(false)
	voter.restart(true)
	r.world.Run(time.Second)
	require.False(t, voter.leads())
	voter.say(standby.id, func(m *messages.RaftMessages) { m.Messages = nil })
	r.world.Run(time.Second)
	assert.True(t, voter.leads())
}

func TestLog_AProposalWithoutACommandIsRefused(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	m.ask(&messages.Propose{Header: &messages.Header{Request: 7}})
	r.until("no answer", func() bool { _, ok := answerLeader[*messages.ProposeReply](m); return ok })
	refused, _ := answerLeader[*messages.ProposeReply](m)
	assert.Equal(t, "invalid_argument", refused.Error.GetCode())
	assert.True(t, m.leads(), "the voter still leads")
	r.command()
}
