package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/vfs"
)

// commands commits n commands, one by one, and returns the number of the last.
func (r *rig) commands(n int) (last uint64) {
	r.t.Helper()
	for range n {
		last = r.command()
	}
	return last
}

func (m *member) takeSnapshot() {
	m.rig.t.Helper()
	m.received = nil
	m.ask(&messages.WantSnapshot{})
	m.rig.until("no snapshot", func() bool { _, ok := answerLeader[*messages.SnapshotTaken](m); return ok })
}

// inMemory returns how many entries Raft's storage has in memory.
func (m *member) inMemory() uint64 { return m.wal.Last() + 1 - m.log.storage.firstInMemory() }

// withLagging returns three voters, of which one is down and has missed many entries of several terms. The others have
// a snapshot, and have not read their older segments.
func withLagging(t *testing.T, seed uint64) (r *rig, lagging *member) {
	r = newRig(t, seed, 3, 3)
	r.proposeMany(5)
	lagging = r.others(r.leader())[0]
	lagging.node.Crash(false)
	for range 3 {
		r.commands(100)
		for _, m := range r.others(lagging) {
			require.LessOrEqual(t, m.inMemory(), uint64(rigMemoryBytes/entryMemoryBytes+1), "memory is not bounded")
			m.flush()
			m.restart(true)
		}
	}
	r.leader().takeSnapshot()
	return r, lagging
}

func TestLog_AFollowerThatIsFarBehindIsServedFromDisk(t *testing.T) {
	for seed := range uint64(4) {
		r, lagging := withLagging(t, seed)
		last := r.command()
		lagging.node.Restart()
		require.True(t, r.world.RunUntil(func() bool { return lagging.applied(last) }, 3*time.Second),
			"it does not catch up, or with only one piece for each heartbeat")
		assert.Zero(t, lagging.installs, "it got a snapshot although the log has the entries")
		assert.Equal(t, r.leader().now.proposals, lagging.now.proposals)
	}
}

func TestLog_AFollowerGetsASnapshotIfTheLeadersOlderEntriesAreDamaged(t *testing.T) {
	r, lagging := withLagging(t, 1)
	leader := r.leader()
	names, err := leader.node.FS().List("log")
	require.NoError(t, err)
	var f vfs.File
	f, err = leader.node.FS().Open("log/" + names[len(names)/2])
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("damage"), 200)
	require.NoError(t, err)

	last := r.command()
	lagging.node.Restart()
	r.until("it does not catch up", func() bool { return lagging.applied(last) })
	assert.Positive(t, lagging.installs)
	assert.True(t, leader.leads())
}

func TestLog_KeepsTheEntriesAfterASnapshotThatAFollowerIsFetching(t *testing.T) {
	const every = 3000
	for name, c := range map[string]struct {
		snapshots int // that the leader takes during the fetch
		silent    bool
		kept      bool
	}{
		"a slow follower":    {snapshots: 2, kept: true},
		"a silent one":       {snapshots: 2, silent: true},
		"a far too slow one": {snapshots: 2 * retainDistances},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 1, 2, 1, func(m *member) { m.every = every })
			m, slow := r.leader(), r.members[1]
			r.commands(30)
			slow.unheard = 1
			require.Nil(t, m.change([]uint64{1}, []uint64{2}))
			r.until("nothing is fetched", func() bool { return slow.unheard == 0 })
			fetched := m.snapshots[len(m.snapshots)-1].clone()
			if c.silent {
				r.world.Isolate(slow.node.ID())
			}
			for range c.snapshots {
				r.commands(30)
				m.takeSnapshot()
				r.world.Run(retainFor.Default) // the leader offers its newest snapshot meanwhile
			}
			r.commands(1)
			m.takeSnapshot()
			r.world.Run(time.Second)
			require.Equal(t, c.kept, m.wal.First() <= fetched.applied+1, "the entries after the snapshot")
			if !c.kept {
				return
			}
			slow.snapshots, slow.now, slow.behind = []state{fetched}, fetched.clone(), true
			slow.writeSnapshot(slow.node.FS())
			slow.ask(&messages.SnapshotInstalled{Index: fetched.applied})
			last := r.command()
			r.until("it does not catch up", func() bool { return slow.applied(last) })
			assert.Equal(t, 1, slow.installs)

			for range 2 {
				r.commands(1)
				m.takeSnapshot()
			}
			r.until("the entries are kept for ever", func() bool { return m.wal.First() > fetched.applied+1 })
		})
	}
}
