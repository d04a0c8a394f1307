package catalog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime/sim"
	"tiercel/messages"
	"tiercel/store/snapshot"
)

func TestCatalog_EachEntryIsAppliedOnceAndAGapEndsTheNode(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	r.sessions(10)
	m.catchUp()
	state := m.status()
	assert.Equal(t, r.last(), state.Applied)

	m.feed(3, 8) // a log that was restarted delivers again
	assert.Equal(t, state.StateHash, m.status().StateHash)

	r.sessions(3)
	m.feed(r.last()-1, r.last())
	r.until("it applies across a gap", func() bool { return !m.node.Up() })
	assert.ErrorContains(t, m.node.Halted(), "came after")
}

func TestCatalog_ACommandThatItDoesNotKnowEndsTheNodeAndIsNotPassedOver(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	m.catchUp()
	r.log(&messages.Command{Origin: "of a newer version"})
	m.feed(r.last(), r.last())
	r.until("the node did not halt", func() bool { return !m.node.Up() })
	assert.Error(t, m.node.Halted())
}

func TestCatalog_ALookupWaitsForItsIndex(t *testing.T) {
	r := newRig(t, 1, 1)
	m := r.members[0]
	m.catchUp()
	r.sessions(2)
	m.ask(lookup(r.last()))
	r.world.Run(time.Second)
	_, answered := answer[*messages.LookupReply](m)
	assert.False(t, answered, "it would show an older state")
	m.feed(r.last()-1, r.last()-1)
	r.world.Run(time.Second)
	_, answered = answer[*messages.LookupReply](m)
	assert.False(t, answered)
	m.feed(r.last(), r.last())
	r.until("it is never answered", func() bool { _, ok := answer[*messages.LookupReply](m); return ok })
	reply, _ := answer[*messages.LookupReply](m)
	assert.Equal(t, r.last(), reply.Answers[0].GetStatus().GetApplied())

	none := r.members[1]
	require.Zero(t, none.where())
	none.ask(lookup(5))
	r.until("a node without a catalog lets them wait", func() bool {
		_, ok := answer[*messages.LookupReply](none)
		return ok
	})
}

func TestCatalog_ASnapshotIsTheStateOfOneMomentWhileWritesGoOn(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	r.sessions(60)
	m.catchUp()
	before := m.status()
	m.received = nil
	m.ask(&messages.TakeSnapshot{})
	m.ask(&messages.TakeSnapshot{}) // a second one is refused, not mixed in
	for range 40 {
		r.sessions(1)
		m.feed(r.last(), r.last())
		r.world.Run(300 * time.Microsecond)
	}
	r.until("it is never ready", func() bool {
		s, ok := answer[*messages.SnapshotTaken](m)
		return ok && s.Error == nil
	})
	taken, _ := answer[*messages.SnapshotTaken](m)
	assert.Equal(t, before.Applied, taken.Index)

	m.node.Crash(true)
	m.direct = Direct{} // of the new process
	m.node.Restart()
	assert.Equal(t, before.Applied, m.where())
	assert.Equal(t, before.StateHash, m.status().StateHash)
	m.catchUp()
}

func TestCatalog_ADamagedSnapshotIsPassedOverForTheOneBefore(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	var taken []uint64
	for range 4 {
		r.sessions(10)
		m.catchUp()
		s := m.snapshot()
		require.Nil(t, s.Error)
		taken = append(taken, s.Index)
	}
	r.world.Run(time.Second)
	kept, err := snapshot.List(m.node.FS())
	require.NoError(t, err)
	require.Equal(t, taken[2:], kept, "the newest two")

	files, err := m.node.FS().List("snapshots")
	require.NoError(t, err)
	require.NoError(t, m.node.FS().Damage("snapshots/"+files[len(files)-1], 200))
	m.node.Restart()
	assert.Equal(t, taken[2], m.where())
	m.catchUp()
}

func TestCatalog_ASnapshotOfAnotherNodeIsTakenOverWholeOrNotAtAll(t *testing.T) {
	for name, trouble := range map[string]func(r *rig, from, to *member){
		"nothing goes wrong": func(*rig, *member, *member) {},
		"messages are lost":  func(r *rig, _, _ *member) { r.world.SetChaos(sim.Chaos{Drop: 0.4}) },
		"they come twice":    func(r *rig, _, _ *member) { r.world.SetChaos(sim.Chaos{Duplicate: 0.9, Reorder: 0.3}) },
		"newer ones are taken meanwhile": func(r *rig, from, to *member) {
			r.world.Partition(from.node.ID(), to.node.ID()) // after the first piece
			for range 3 {
				r.sessions(5)
				from.catchUp()
				require.Nil(r.t, from.snapshot().Error)
			}
			r.world.HealAll()
		},
	} {
		for seed := range uint64(4) {
			r := newRig(t, seed, 1)
			from, to := r.members[0], r.members[1]
			for range 6 { // more than one piece
				r.log(&messages.Command{
					Kind: &messages.Command_OpenSession{
						OpenSession: &messages.OpenSession{
							Node: strings.Repeat("long", 100<<10) + fmt.Sprint(len(r.entries)),
						},
					},
				})
			}
			from.catchUp()
			state, s := from.status(), from.snapshot()
			require.Nil(t, s.Error)
			require.Zero(t, to.where())

			to.ask(&messages.InstallSnapshot{Node: "n-1", Index: s.Index, Term: s.Term, ConfState: s.ConfState})
			r.world.Run(3 * time.Millisecond)
			trouble(r, from, to)
			r.until("it is never installed", func() bool {
				_, ok := answer[*messages.SnapshotInstalled](to)
				return ok
			})
			r.world.SetChaos(sim.Chaos{})
			done, _ := answer[*messages.SnapshotInstalled](to)
			require.Nil(t, done.Error, "%s, seed %d", name, seed)
			assert.Equal(t, state.StateHash, to.status().StateHash, name)

			to.node.Crash(true)
			to.node.Restart()
			assert.Equal(t, s.Index, to.where(), "%s: it is durable when the log hears of it", name)
		}
	}
}

func TestCatalog_ASnapshotThatCannotBeHadIsToldToTheLogAndChangesNothing(t *testing.T) {
	r := newRig(t, 1, 1)
	from, to := r.members[0], r.members[1]
	r.sessions(30)
	from.catchUp()
	s := from.snapshot()
	for name, req := range map[string]*messages.InstallSnapshot{
		"there is none of that index": {Node: "n-1", Index: s.Index + 1, Term: s.Term},
		"it is of another term":       {Node: "n-1", Index: s.Index, Term: s.Term + 1},
		"nobody is there":             {Node: "n-9", Index: s.Index, Term: s.Term},
	} {
		require.Zero(t, to.where())
		to.ask(req)
		r.until(name, func() bool { _, ok := answer[*messages.SnapshotInstalled](to); return ok })
		failed, _ := answer[*messages.SnapshotInstalled](to)
		assert.NotNil(t, failed.Error, name)
		assert.Equal(t, req.Index, failed.Index, name)
	}
	require.Zero(t, to.where())
}

func TestCatalog_AStateThatGrewWhileASnapshotCameIsKept(t *testing.T) {
	r := newRig(t, 1, 1)
	from, to := r.members[0], r.members[1]
	r.sessions(30)
	from.catchUp()
	first := from.snapshot()
	require.Zero(t, to.where())
	to.ask(&messages.InstallSnapshot{Node: "n-1", Index: first.Index, Term: first.Term})
	r.until("it is never installed", func() bool { _, ok := answer[*messages.SnapshotInstalled](to); return ok })

	r.sessions(5)
	from.catchUp()
	second := from.snapshot()
	require.Equal(t, first.Index, to.where())
	to.ask(&messages.InstallSnapshot{Node: "n-1", Index: second.Index, Term: second.Term})
	r.sessions(5)
	to.feed(first.Index+1, r.last())
	to.ask(lookup(r.last()))
	r.until("it is never installed", func() bool { _, ok := answer[*messages.SnapshotInstalled](to); return ok })
	assert.Equal(t, r.last(), to.where())
	r.sessions(1)
	to.catchUp()
	from.catchUp()
	assert.Equal(t, from.status().StateHash, to.status().StateHash)

	// Who waits for an index is answered when a snapshot brings it.
	r.sessions(5)
	from.catchUp()
	third := from.snapshot()
	to.received = nil
	to.ask(lookup(third.Index))
	to.ask(&messages.InstallSnapshot{Node: "n-1", Index: third.Index, Term: third.Term})
	r.until("the lookup waits on", func() bool { _, ok := answer[*messages.LookupReply](to); return ok })
}

func TestCatalog_AfterARestartItIsFedFromItsSnapshotWhateverTheLogStillSends(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	r.sessions(20)
	m.catchUp()
	taken := m.snapshot()
	r.sessions(20)
	m.catchUp()
	before := m.status()

	m.received = nil
	m.node.Fail(messages.CatalogPath)
	r.until("it does not say where it stands", func() bool { _, ok := answer[*messages.CatalogLoaded](m); return ok })
	loaded, _ := answer[*messages.CatalogLoaded](m)
	assert.Equal(t, taken.Index, loaded.Applied)
	r.sessions(1)
	m.feed(r.last(), r.last()) // sent before the log heard of the restart
	r.world.Run(time.Second)
	require.True(t, m.node.Up(), "%v", m.node.Halted())
	m.feed(taken.Index+1, before.Applied)
	m.ask(lookup(before.Applied))
	r.until("it is not fed", func() bool { _, ok := answer[*messages.LookupReply](m); return ok })
	assert.Equal(t, before.StateHash, m.status().StateHash)
}

func TestCatalog_OtherMessagesDoNotWaitForTheBacklog(t *testing.T) {
	for _, perMessage := range []uint64{10, 4 * uint64(turnEntries.Default)} {
		r := newRig(t, 1, 0)
		m := r.members[0]
		m.catchUp()
		before := r.last()
		r.sessions(4 * turnEntries.Default)
		for from := before + 1; from <= r.last(); from += perMessage {
			m.feed(from, min(from+perMessage-1, r.last()))
		}
		assert.LessOrEqual(t, m.status().Applied, before+uint64(turnEntries.Default),
			"a lookup has waited for the backlog")
		r.until("the backlog is not applied", func() bool { return m.status().Applied == r.last() })
	}
}

// withBacklog returns a member that has just received more entries than it applies in one turn.
func withBacklog(t *testing.T, entries int) (*rig, *member) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	m.catchUp()
	first := r.last() + 1
	r.sessions(entries)
	m.feed(first, r.last())
	return r, m
}

// A restarted log checks the catalog's position once, so no entry of its predecessor may be applied afterwards.
func TestCatalog_ReportsItsPositionAfterTheBacklog(t *testing.T) {
	r, m := withBacklog(t, 4*turnEntries.Default)
	assert.Equal(t, r.last(), m.where(), "entries were left")
}

// The message that begins the next turn arrives while the catalog is loading.
func TestCatalog_AppliesAgainAfterARebuildBetweenTwoTurns(t *testing.T) {
	_, m := withBacklog(t, 2*turnEntries.Default)
	m.ask(&messages.RebuildIndex{Cause: "test"})
	m.catchUp()
}

func TestCatalog_FetchesNoSnapshotThatItsBacklogReaches(t *testing.T) {
	r, m := withBacklog(t, 2*turnEntries.Default)
	m.ask(&messages.InstallSnapshot{Node: "n-1", Index: r.last(), Term: 2})
	r.until("no answer", func() bool { _, ok := answer[*messages.SnapshotInstalled](m); return ok })
	installed, _ := answer[*messages.SnapshotInstalled](m)
	assert.Nil(t, installed.Error)
}

// A new learner needs a snapshot that includes the entry that has added it.
func TestCatalog_ASnapshotIncludesTheBacklog(t *testing.T) {
	r, m := withBacklog(t, 4*turnEntries.Default)
	assert.Equal(t, r.last(), m.snapshot().Index)
}

func TestBacklog_LargeEntriesShortenATurn(t *testing.T) {
	large := &messages.LogEntry{Data: make([]byte, turnEntries.Default/2*entryBytes)}
	b := backlog{entries: []*messages.LogEntry{large, large, large}}
	batch, _ := b.take(turnEntries.Default)
	assert.Len(t, batch, 2)
}

func TestCatalog_ContinuesAfterAnEntryThatExceedsItsTurn(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	m.catchUp()
	repeated := &messages.LogEntry{Index: r.last(), Data: make([]byte, turnEntries.Default*entryBytes)}
	r.sessions(1)
	m.ask(&messages.ApplyEntries{Term: 2, Entries: []*messages.LogEntry{repeated}})
	m.feed(r.last(), r.last())
	r.until("no further turn begins", func() bool { return m.status().Applied == r.last() })
}
