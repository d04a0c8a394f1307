package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/snapshot"
)

func TestLog_IsTruncatedOnlyBelowTheSnapshotBeforeTheNewest(t *testing.T) {
	r := newRig(t, 1, 1, 1, func(m *member) { m.every = 600 })
	m := r.leader()
	truncated := false
	for range 150 {
		n := m.propose()
		r.until("it is not applied", func() bool { return m.applied(n) })
		first := m.wal.First()
		truncated = truncated || first > snapshot.FirstIndex+1
		if k := len(m.snapshots); k >= 2 {
			require.LessOrEqual(t, first, m.snapshots[k-2].applied+1,
				"should snapshot %d rot, nothing tells what came before it", m.snapshots[k-1].applied)
		}
	}
	require.Greater(t, len(m.snapshots), 4)
	assert.True(t, truncated, "nothing was ever truncated")

	// So the newest may be lost.
	m.snapshots = m.snapshots[:len(m.snapshots)-1]
	all := len(m.now.proposals)
	m.restart(true)
	r.until("something is missing", func() bool { return len(m.now.proposals) == all })
}

func TestLog_ANewcomerGetsTheSnapshotAndWhatFollows(t *testing.T) {
	for name, trouble := range map[string]func(r *rig, m, newcomer *member){
		"nothing goes wrong":             func(*rig, *member, *member) {},
		"two installations fail":         func(_ *rig, _, newcomer *member) { newcomer.broken = 2 },
		"its log fails during the first": func(_ *rig, _, newcomer *member) { newcomer.node.Fail("log") },
		"its catalog ends during the first": func(r *rig, _, newcomer *member) {
			newcomer.unheard = 1
			r.until("nothing is installed", func() bool { return newcomer.unheard == 0 })
			newcomer.reload()
		},
		"it is restarted":         func(_ *rig, _, newcomer *member) { newcomer.restart(true) },
		"the leader is restarted": func(_ *rig, m, _ *member) { m.restart(true) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 3, 2, 1, func(m *member) { m.every = 600 })
			m, newcomer := r.leader(), r.members[1]
			for range 60 {
				n := m.propose()
				r.until("it is not applied", func() bool { return m.applied(n) })
			}
			require.Greater(t, m.wal.First(), uint64(snapshot.FirstIndex+1), "the beginning is only in a snapshot")
			require.Nil(t, m.change([]uint64{1}, []uint64{2}))
			r.world.Run(time.Duration(r.world.Rand().IntN(40)) * time.Millisecond)
			trouble(r, m, newcomer)
			last := r.command()
			r.until("the newcomer does not catch up", func() bool { return newcomer.applied(last) })
			assert.Equal(t, m.now.proposals, newcomer.now.proposals)

			newcomer.restart(true)
			r.until("it lost what it had installed", func() bool { return newcomer.applied(last) })
		})
	}
}

func TestLog_SnapshotsGoOnAfterTheCatalogEndedWithOneUnderWay(t *testing.T) {
	r := newRig(t, 1, 1, 1, func(m *member) { m.every, m.unheard = 600, 1 })
	m := r.leader()
	for range 200 {
		r.command()
		if m.unheard == 0 && len(m.snapshots) == 1 {
			m.reload()
		}
	}
	assert.Zero(t, m.unheard, "no snapshot was asked for")
	assert.Greater(t, len(m.snapshots), 2, "there is never another one")
}

func TestLog_WhoWantsASnapshotHearsOfOneThatHasAllOfNow(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	n := m.propose()
	r.until("it is not applied", func() bool { return m.applied(n) })
	now := m.now.applied
	for range 2 { // the second time there is one already
		m.received = nil
		m.ask(&messages.WantSnapshot{})
		r.until("nobody tells", func() bool { _, ok := answerLeader[*messages.SnapshotTaken](m); return ok })
		taken, _ := answerLeader[*messages.SnapshotTaken](m)
		assert.GreaterOrEqual(t, taken.Index, now)
	}
	assert.Len(t, m.snapshots, 2)
}

func TestLog_HurriesASnapshotWhenTheLogBehindItGrowsLong(t *testing.T) {
	r := newRig(t, 1, 1, 1, func(m *member) { m.every, m.unheard = 100*entryOverheadBytes, 1 })
	m := r.leader()
	for range 2 {
		m.ask(&messages.WantSnapshot{})
		r.proposeMany(1)
	}
	require.Zero(t, m.unheard, "no snapshot is in flight")
	assert.Zero(t, m.hurried)
	r.proposeMany(100)
	assert.Equal(t, 1, m.hurried, "it is not hurried")
}
