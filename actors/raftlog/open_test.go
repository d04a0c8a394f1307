package raftlog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// flush makes the played index keep its present state over restarts.
func (m *member) flush() {
	now := m.now.clone()
	m.index = &now
}

func TestLog_ContinuesFromTheCatalogsIndexOrHasItRebuilt(t *testing.T) {
	snapshots := func(m *member, n int) {
		for range n {
			m.rig.commands(40)
			m.takeSnapshot()
		}
		m.rig.world.Run(time.Second)
	}
	for name, c := range map[string]struct {
		after    func(m *member) // the index was flushed
		rebuilds int
	}{
		"above the snapshot":         {func(*member) {}, 0},
		"below the snapshot":         {func(m *member) { snapshots(m, 1) }, 0},
		"below the log":              {func(m *member) { snapshots(m, 2) }, 1},
		"beyond the log":             {func(m *member) { m.index.applied += 1000 }, 1},
		"at an entry of another log": {func(m *member) { m.index.term += 5 }, 1},
		"empty":                      {func(m *member) { m.index = &state{conf: &raftpb.ConfState{}} }, 1},
	} {
		for who, restart := range map[string]func(*member){
			"node": func(m *member) { m.restart(true) }, "catalog": (*member).reload,
		} {
			t.Run(name+"/"+who, func(t *testing.T) {
				r := newRig(t, 1, 1, 1)
				m := r.leader()
				r.commands(40)
				m.flush()
				c.after(m)
				last := r.commands(40)
				all := slices.Clone(m.now.proposals)
				restart(m)
				r.until("it does not catch up", func() bool { return m.applied(last) })
				assert.Equal(t, all, m.now.proposals)
				assert.Equal(t, c.rebuilds, m.rebuilds)
				r.command()
			})
		}
	}
}

func TestLog_StopsIfRebuildingTheIndexDoesNotHelp(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	m.flush()
	m.index.applied += 1000
	m.keepsIndex = true
	m.restart(true)
	r.until("it asks for ever", func() bool { return m.node.Halted() != nil })
	assert.Equal(t, maxRebuilds, m.rebuilds)
}

func TestLog_StartsWithTheVotersOfTheIndexAndSendsNoSnapshotWithoutThem(t *testing.T) {
	r := newRig(t, 1, 2, 1)
	m, newcomer := r.leader(), r.members[1]
	r.world.Isolate(newcomer.node.ID())
	require.Nil(t, m.change([]uint64{1}, []uint64{2}))
	last := r.commands(40)
	m.flush()
	m.restart(true)
	r.world.HealAll()
	r.until("the newcomer does not catch up", func() bool { return newcomer.applied(last) })
	assert.Equal(t, []uint64{2}, newcomer.snapshots[0].conf.Learners, "its snapshot does not list it")
}

func TestLog_TakesSnapshotsThoughItRestartsOften(t *testing.T) {
	for rows, want := range map[uint64]bool{0: true, 100 * rowsPerInterval: false} {
		r := newRig(t, 1, 1, 1, func(m *member) { m.every, m.rows = 5000, rows })
		for range 20 {
			r.commands(10)
			m := r.leader()
			m.flush()
			m.restart(true)
		}
		assert.Equal(t, want, len(r.members[0].snapshots) > 1, "a snapshot with %d rows", rows)
	}
}

func TestLog_OnlyALongReplayReportsItsProgress(t *testing.T) {
	large := &messages.Command_DeleteFile{
		DeleteFile: &messages.DeleteFile{Path: strings.Repeat("x", model.MaxCommandBytes-100)},
	}
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	for range 3 * deliverChunkBytes.Default / model.MaxCommandBytes {
		m.askToLog(0, &messages.Command{Kind: large})
	}
	last := r.command()
	replay := func() string {
		r.logged.Reset()
		m.reload()
		r.until("the catalog is not reloaded", func() bool { return !m.applied(last) })
		r.until("the replay does not end", func() bool { return m.applied(last) })
		return r.logged.String()
	}
	m.node.SlowDisk(replayReportEvery, time.Minute)
	assert.Regexp(t, fmt.Sprintf(`replaying the log.* applied=\d+ committed=%d`, m.wal.Last()), replay())
	r.world.Run(time.Minute)
	assert.NotContains(t, replay(), "replaying")
}

func TestLog_AStalledCatalogSlowsProposalsAndNotHeartbeats(t *testing.T) {
	large := &messages.Command{Kind: &messages.Command_DeleteFile{
		DeleteFile: &messages.DeleteFile{Path: strings.Repeat("x", model.MaxCommandBytes-100)},
	}}
	window := deliverWindowBytes.Default / model.MaxCommandBytes
	r := newRig(t, 1, 2, 2)
	r.proposeMany(1)
	m := r.leader()
	before, changes := m.now.applied, m.changes
	for _, each := range r.members { // so no voter could do better as the leader
		each.mute = true
	}
	for range 4 {
		m.askToLog(0, slices.Repeat([]*messages.Command{large}, window/2+4)...)
		r.world.Run(2 * time.Second)
	}
	assert.Less(t, m.now.applied-before, uint64(window+deliverChunkBytes.Default/model.MaxCommandBytes),
		"entries pile up in the catalog's mailbox")
	refusal, _ := answerLeader[*messages.ProposeReply](m)
	assert.Equal(t, string(model.CodeOverloaded), refusal.GetError().GetCode(), "proposals are not refused")
	assert.Equal(t, changes, m.changes)

	for _, each := range r.members {
		each.mute = false
		each.sayApplied()
	}
	r.command()
	assert.Equal(t, m.wal.Last(), m.now.applied)
}

func TestLog_TakesASnapshotIfOnlyTheIndexHasSomeEntries(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	for range 2 {
		r.commands(40)
		m.takeSnapshot()
	}
	last := r.commands(40)
	m.flush()
	m.snapshots = m.snapshots[:1]
	require.Greater(t, m.wal.First(), m.snapshots[0].applied+1)
	m.restart(true)
	r.until("the index stays the only copy", func() bool { return len(m.snapshots) > 1 })
	m.index = nil
	m.restart(true)
	r.until("it cannot be rebuilt", func() bool { return m.applied(last) })
}

func TestLog_ReplacesASnapshotThatAFollowerFindsDamaged(t *testing.T) {
	r, lagging := withLagging(t, 1)
	last, m := r.commands(40), r.leader()
	m.takeSnapshot()
	r.damagedSnapshot, r.damageCode = m.snapshots[len(m.snapshots)-1].applied, "corrupt"
	r.command()
	lagging.node.Restart()
	r.until("it is offered the same snapshot for ever", func() bool { return lagging.applied(last) })
	assert.Greater(t, lagging.installs, 1)
}

// Without the follower nothing is committed, so no later snapshot can supersede the bad one.
func TestLog_ReplacesABadSnapshotThatTheMajorityDependsOn(t *testing.T) {
	for _, code := range []string{"corrupt", "not_found", "unavailable"} {
		t.Run(code, func(t *testing.T) {
			r, lagging := withLagging(t, 1)
			last, m := r.commands(40), r.leader()
			m.takeSnapshot()
			r.damagedSnapshot, r.damageCode = m.snapshots[len(m.snapshots)-1].applied, code
			for _, other := range r.others(m) {
				if other != lagging {
					other.node.Crash(false)
				}
			}
			r.world.Run(time.Second) // its last truncation ends
			first := m.wal.First()
			lagging.node.Restart()
			r.until("it is offered the same snapshot for ever", func() bool { return lagging.applied(last) })
			assert.Equal(t, first, m.wal.First(), "the previous snapshot has lost its entries")
		})
	}
}

// Other actors do not know when the log has restarted, so any message can arrive before its files are open.
func TestLog_AcceptsEveryMessageBeforeItIsOpen(t *testing.T) {
	for kind := range protoregistry.GlobalTypes.RangeMessages {
		if kind.Descriptor().FullName().Parent() != "tiercel.v1" {
			continue
		}
		r := newRig(t, 1, 1, 1)
		m := r.members[0]
		r.until("the node has started", func() bool { return m.log != nil })
		require.Nil(t, m.log.wal)
		m.ask(kind.New().Interface())
		r.until("the log has opened", func() bool { return m.log.wal != nil })
		assert.NotContains(t, r.logged.String(), "panicked", kind.Descriptor().Name())
	}
}
