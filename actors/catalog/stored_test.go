package catalog

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pebblefs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/kv/lsm"
	"tiercel/store/snapshot"
)

// onDisk restarts a member with its index on Pebble. A later restart keeps all that the index was given.
func (m *member) onDisk(fs pebblefs.FS) *member {
	dir := lsm.NewDir(lsm.Options{
		Path: "index", FS: fs, CacheBytes: 8 << 20, Tables: rules.LargeTables, Log: slog.New(slog.DiscardHandler),
	})
	m.rig.t.Cleanup(func() { _ = dir.Close() })
	m.indexes = dir.Attach
	m.node.Restart()
	return m
}

func TestIndex_ARestartContinuesWhereTheIndexEnds(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	r.sessions(10)
	m.catchUp()
	taken := m.snapshot()
	require.Equal(t, taken.Index, m.onDisk(pebblefs.NewMem()).where(), "an existing directory is converted")
	r.sessions(10)
	m.catchUp()
	before := m.status()

	m.node.Restart()
	require.Equal(t, r.last(), m.where())
	loaded, _ := answer[*messages.CatalogLoaded](m)
	assert.Equal(t, []uint64{taken.Index, 2}, []uint64{loaded.Snapshot, loaded.AppliedTerm})
	after := m.status()
	assert.Equal(t, [][]byte{before.StateHash, before.ConfState}, [][]byte{after.StateHash, after.ConfState})

	m.ask(&messages.RebuildIndex{Cause: "the log ends earlier"})
	require.Equal(t, taken.Index, m.where())
	m.catchUp()
	assert.Equal(t, before.StateHash, m.status().StateHash)
}

// steppingClock is a runtime whose clock advances by one second each time it is read.
type steppingClock struct {
	runtime.Runtime
	now time.Time
}

func (c *steppingClock) Now() time.Time {
	c.now = c.now.Add(time.Second)
	return c.now
}

func TestIndex_ALongRebuildReportsItsProgress(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	r.sessions(200)
	m.catchUp()
	m.snapshot()

	var logged bytes.Buffer
	clock := &steppingClock{Runtime: m.node.Runtime()}
	state := loader{
		cfg: Config{Knows: upgrade.Newest}, rt: clock, log: slog.New(slog.NewJSONHandler(&logged, nil)),
		indexes: kv.Memory{},
	}.newest(nil)
	require.NoError(t, state.err)

	type report struct {
		Msg           string
		Percent, Rows int
	}
	var last report
	reports := 0
	lines := slices.Collect(bytes.Lines(logged.Bytes()))
	require.NotEmpty(t, lines, "a long rebuild reports no progress")
	assert.Contains(t, string(lines[len(lines)-1]), "checking the new index")
	for _, line := range lines[:len(lines)-1] {
		var next report
		require.NoError(t, json.Unmarshal(line, &next))
		require.Equal(t, "building the index from a snapshot", next.Msg)
		require.Greater(t, next.Percent, last.Percent)
		require.GreaterOrEqual(t, next.Rows, last.Rows)
		last, reports = next, reports+1
	}
	require.Greater(t, reports, 2, "a long rebuild reports no progress")
	assert.InDelta(t, int(clock.now.Sub(time.Time{})/progressEvery), reports, 1, "one report for each interval")
	assert.InDelta(t, 90, last.Percent, 10)
	assert.Greater(t, last.Rows, state.ix.Len()/2)
}

func TestIndex_OfAnotherLogIsRebuilt(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0].onDisk(pebblefs.NewMem())
	m.catchUp()
	m.raftID++
	m.node.Restart()
	assert.EqualValues(t, snapshot.FirstIndex, m.where())
}

func TestIndex_OlderThanTheNewestSnapshotIsRebuilt(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0].onDisk(pebblefs.NewMem())
	m.catchUp()
	stored := m.indexes
	m.indexes = nil // the stored index falls behind
	m.node.Restart()
	r.sessions(10)
	m.catchUp()
	taken := m.snapshot()
	m.indexes = stored
	m.node.Restart()
	assert.Equal(t, taken.Index, m.where())
}

func TestIndex_AFailureStopsTheNodeAndTheNextStartRebuildsIt(t *testing.T) {
	var broken atomic.Bool
	r := newRig(t, 1, 0)
	m := r.members[0].onDisk(errorfs.Wrap(pebblefs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite && broken.Load() {
			return syscall.EIO
		}
		return nil
	})))
	r.sessions(10)
	m.catchUp()
	taken := m.snapshot()
	r.sessions(10)
	m.catchUp()
	want := m.status().StateHash
	broken.Store(true)
	m.ask(&messages.TakeSnapshot{})
	r.until("the node continues", func() bool { return !m.node.Up() })
	assert.ErrorContains(t, m.node.Halted(), "index/ cannot be read or written")

	broken.Store(false)
	m.node.Restart()
	require.Equal(t, taken.Index, m.where())
	m.catchUp()
	assert.Equal(t, want, m.status().StateHash)
}

func TestIndex_IsNotKeptAfterACommandThatStoppedTheCatalog(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0].onDisk(pebblefs.NewMem())
	m.catchUp()
	r.log(&messages.Command{Origin: "of a newer version"})
	m.feed(r.last(), r.last())
	r.until("the node continues", func() bool { return !m.node.Up() })
	m.node.Restart()
	assert.EqualValues(t, snapshot.FirstIndex, m.where())
}

func TestIndex_OfAnInstalledSnapshotReplacesTheOldOne(t *testing.T) {
	r, fs := newRig(t, 1, 1), pebblefs.NewMem()
	leader, m := r.members[0], r.members[1].onDisk(fs)
	for range 2 {
		r.sessions(10)
		leader.catchUp()
		taken := leader.snapshot()
		m.where()
		m.ask(&messages.InstallSnapshot{Node: "n-1", Index: taken.Index, Term: taken.Term})
		r.until("it is not installed", func() bool { _, ok := answer[*messages.SnapshotInstalled](m); return ok })
	}
	r.sessions(3)
	m.catchUp()
	r.world.Run(time.Second)
	names, err := fs.List("index")
	require.NoError(t, err)
	assert.Equal(t, []string{"2"}, names)
	m.node.Restart()
	assert.Equal(t, r.last(), m.where())
}
