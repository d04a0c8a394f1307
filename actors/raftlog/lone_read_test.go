package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// commitLearners runs until a change of the learners is committed. It is delivered only after one more append.
func (m *member) commitLearners(learners ...uint64) {
	m.node.SlowDisk(100*time.Millisecond, time.Minute)
	m.wantLearners(learners...)
	m.rig.until("the change is not committed", func() bool { return m.log.committed < m.log.state.GetCommit() })
}

func TestLog_TheReadIndexOfALoneVoterCoversWhatItsLearnerHasApplied(t *testing.T) {
	r := newRig(t, 1, 3, 1)
	m, learner := r.leader(), r.members[1]
	require.Nil(t, m.change([]uint64{m.id}, []uint64{learner.id}))
	r.world.Run(2 * time.Second)

	m.commitLearners(learner.id, r.members[2].id)
	last := m.propose()
	r.until("the learner does not catch up", func() bool {
		require.GreaterOrEqual(t, m.readIndex, learner.now.applied, "a read at the voter would go back in time")
		return learner.applied(last)
	})
}

func TestLog_ALoneVoterWithAFullDiskReadsAtAnIndexThatItsCatalogReaches(t *testing.T) {
	r := newRig(t, 1, 2, 1)
	m := r.leader()
	r.world.Run(2 * time.Second)
	m.commitLearners(r.members[1].id)
	total, free, err := m.node.FS().Usage()
	require.NoError(t, err)
	m.node.FS().SetCapacity(total - free + 5)
	r.world.Run(2 * time.Second)
	require.True(t, m.log.diskFull)

	m.ask(&messages.ReadIndex{Header: &messages.Header{Request: 77}})
	r.world.Run(time.Second)
	read, ok := answerLeader[*messages.ReadIndexReply](m)
	require.True(t, ok)
	require.Nil(t, read.Error)
	require.LessOrEqual(t, read.Index, m.now.applied, "reads would wait until the disk has room")
}

func TestLog_TheReadIndexOfALoneVoterIsWhatItsCatalogHasPublished(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	first := m.propose()
	r.until("it does not apply", func() bool { return m.applied(first) })
	published := m.now.applied
	m.log.cfg.Published = func() uint64 { return published }
	second := m.propose()
	r.until("it does not commit", func() bool { return m.applied(second) })

	m.ask(&messages.ReadIndex{Header: &messages.Header{Request: 77}})
	r.world.Run(time.Second)
	read, _ := answerLeader[*messages.ReadIndexReply](m)
	require.GreaterOrEqual(t, read.GetIndex(), published, "a read would miss an acknowledged write")
	require.Less(t, read.GetIndex(), m.log.committed, "a read would wait for the backlog")
}
