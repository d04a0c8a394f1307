package catalog

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
)

func (m *member) snapshotEnded() bool {
	_, ok := answer[*messages.SnapshotTaken](m)
	return ok
}

func TestCatalog_ASnapshotPausesOnlyBesideWritesAndUntilItIsHurried(t *testing.T) {
	takes := func(writes, hurried bool) time.Duration { // in virtual time
		r := newRig(t, 1, 0)
		m := r.members[0]
		r.sessions(400)
		m.catchUp()
		m.node.SlowDisk(10*time.Millisecond, time.Hour)
		began := r.world.Elapsed()
		m.ask(&messages.TakeSnapshot{})
		if hurried {
			m.ask(&messages.HurrySnapshot{})
		}
		r.until("it never ends", func() bool {
			if writes {
				r.sessions(1)
				m.feed(r.last(), r.last())
			}
			r.world.Run(busyFor / 2)
			return m.snapshotEnded()
		})
		return r.world.Elapsed() - began
	}
	idle := takes(false, false)
	assert.Greater(t, takes(true, false), 3*fullSpeedChunks*idle/2, "it does not pause")
	assert.InEpsilon(t, idle, takes(true, true), 0.2, "it does not hurry")
}

// Each step waits in the mailbox behind the entries that are being applied, so steps of a fixed size would starve.
func TestCatalog_ASnapshotKeepsPaceWithTheLog(t *testing.T) {
	ends := func(entries int) bool { // within ten batches of that many entries
		r := newRig(t, 1, 0)
		m := r.members[0]
		r.sessions(20)
		m.catchUp()
		m.node.SlowDisk(10*time.Millisecond, time.Hour)
		m.ask(&messages.TakeSnapshot{})
		for range 10 {
			first := r.last() + 1
			r.sessions(entries)
			m.feed(first, r.last())
			r.world.Run(busyFor / 2)
		}
		return m.snapshotEnded()
	}
	assert.False(t, ends(1), "it does not pause")
	assert.True(t, ends(4*entriesPerChunk), "it starves")
}

// The log asks for no other snapshot before it has the answer.
func TestCatalog_ASnapshotThatAnInstalledOneOvertakesIsAnswered(t *testing.T) {
	r := newRig(t, 1, 1)
	from, to := r.members[0], r.members[1]
	require.Zero(t, to.where())
	for round := range 2 {
		r.sessions(400)
		from.catchUp()
		s := from.snapshot()
		if round == 1 {
			next := to.where() + 1
			to.feed(next, next)
			to.ask(&messages.TakeSnapshot{})
		}
		to.ask(&messages.InstallSnapshot{Node: "n-1", Index: s.Index, Term: s.Term, ConfState: s.ConfState})
		r.until("it is not installed", func() bool { _, ok := answer[*messages.SnapshotInstalled](to); return ok })
	}
	r.until("the log waits for ever", to.snapshotEnded)
	taken, _ := answer[*messages.SnapshotTaken](to)
	assert.Contains(t, taken.Error.GetMessage(), "a newer one was installed")
}

func TestCatalog_ALatePieceOfAnAbandonedDownloadDoesNotReplaceTheNextOne(t *testing.T) {
	r := newRig(t, 1, 1)
	from, to := r.members[0], r.members[1]
	require.Zero(t, to.where())
	from.catchUp()
	s := from.snapshot()
	install := &messages.InstallSnapshot{Node: "n-1", Index: s.Index, Term: s.Term, ConfState: s.ConfState}
	to.node.SlowDisk(10*time.Second, time.Second)
	to.ask(install)
	r.world.Run(time.Second)
	to.ask(install)
	r.world.Run(15 * time.Second)
	installed, ok := answer[*messages.SnapshotInstalled](to)
	require.True(t, ok)
	require.Nil(t, installed.Error)
	left, err := to.node.FS().List("tmp")
	require.NoError(t, err)
	assert.Empty(t, left, "the first download wrote to the file after the second one")
}

// Each repeated request makes the sender read and send the piece again, which delays the following pieces.
func TestCatalog_ADownloadFromASlowSenderReachesItsEnd(t *testing.T) {
	const index, pieces, pieceBytes = 100, 8, 1 << 20
	r := newRig(t, 1, 1)
	from, to := r.members[0], r.members[1]
	require.Zero(t, to.where())
	from.catchUp()
	// A catalog of this size takes too long to fill. The rows are examined only after the last piece.
	out, err := snapshot.Create(from.node.FS(), snapshot.Meta{Index: index, Term: 2})
	require.NoError(t, err)
	noise := make([]byte, pieceBytes/2)
	for i := range 2 * pieces {
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(noise) // it never fails
		require.NoError(t, out.WriteChunk([]kv.Pair{{Key: fmt.Sprintf("no table/%02d", i), Value: string(noise)}}))
	}
	require.NoError(t, out.Finish())

	from.node.SetDiskBandwidth(pieceBytes / 3) // a piece takes three times the timeout
	to.ask(&messages.InstallSnapshot{Node: "n-1", Index: index, Term: 2})
	r.until("it never ends", func() bool { _, ok := answer[*messages.SnapshotInstalled](to); return ok })
	installed, _ := answer[*messages.SnapshotInstalled](to)
	err = installed.Error.Err("install")
	require.Equal(t, model.CodeCorrupt, model.CodeOf(err), "the download was not completed: %v", err)
}
