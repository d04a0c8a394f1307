package raftlog

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/snapshot"
)

func TestLog_WhatWasAppliedAnywhereIsAppliedEverywhereWhateverCrashes(t *testing.T) {
	for seed := range uint64(12) {
		r := newRig(t, seed, 3, 3, func(m *member) { m.every = 600 })
		var applied []uint64
		for range 12 {
			m := r.leader()
			for range 5 {
				n := m.propose()
				r.world.Run(time.Duration(r.world.Rand().IntN(20)) * time.Millisecond)
				if m.applied(n) {
					applied = append(applied, n)
				}
			}
			switch victim := r.members[r.world.Rand().IntN(3)]; r.world.Rand().IntN(5) {
			case 0:
				for _, m := range r.members {
					m.restart(true)
				}
			case 1:
				victim.restart(true)
			case 2:
				m.restart(false)
			case 3:
				victim.node.Fail(messages.LogPath)
			case 4:
				victim.reload()
			}
		}
		require.Greater(t, len(applied), 10)
		last := r.command()
		r.until("the members do not agree", func() bool {
			return r.members[0].applied(last) && r.members[1].applied(last) && r.members[2].applied(last)
		})
		for _, m := range r.members {
			assert.Subset(t, m.now.proposals, applied, "seed %d: %s has lost commands", seed, m.name)
			assert.Equal(t, r.members[0].now.proposals, m.now.proposals, "seed %d", seed)
		}
	}
}

func TestLog_ACatalogThatRestartsWhileItCatchesUpMissesNothing(t *testing.T) {
	for seed := range uint64(60) {
		r := newRig(t, seed, 1, 1)
		m := r.leader()
		r.command()
		for range 3 { // each time it is fed from the disk, while new commands come
			m.reload()
			for range 40 {
				m.propose()
				r.world.Run(time.Duration(r.world.Rand().IntN(300)) * time.Microsecond)
			}
		}
		m.reload()
		last := m.propose()
		require.True(t, r.world.RunUntil(func() bool { return m.applied(last) }, time.Second),
			"seed %d: it is not fed any more", seed)
	}
}

// It may still apply what was on its way to its earlier life, and tell so later.
func TestLog_ACatalogThatIsAheadOfWhatTheLogHasReadForItIsFed(t *testing.T) {
	for seed := range uint64(10) {
		r := newRig(t, seed, 1, 1)
		m := r.leader()
		for range 20 {
			r.command()
		}
		for range 20 {
			m.reload()
			for range r.world.Rand().IntN(4) {
				m.propose()
				r.world.Run(time.Duration(r.world.Rand().IntN(300)) * time.Microsecond)
			}
		}
		last := m.propose()
		require.True(t, r.world.RunUntil(func() bool { return m.applied(last) }, time.Second),
			"seed %d: it is not fed any more", seed)
	}
}

// It is fed in pieces. One that was read for its earlier life is not for it.
func TestLog_ACatalogThatRestartsAgainAndAgainIsFedFromItsBeginning(t *testing.T) {
	large := &messages.Command_DeleteFile{
		DeleteFile: &messages.DeleteFile{Path: strings.Repeat("x", model.MaxCommandBytes-100)},
	}
	for seed := range uint64(4) {
		r := newRig(t, seed, 1, 1)
		m := r.leader()
		for range 3 * deliverChunkBytes.Default / model.MaxCommandBytes {
			m.askToLog(0, &messages.Command{Kind: large})
		}
		r.command()
		for range 5 {
			m.reload()
			r.until("no second piece is read", func() bool { return m.log.readingForCatalog && !m.behind })
			m.reload()
			last := m.propose()
			require.True(t, r.world.RunUntil(func() bool { return m.applied(last) }, time.Second),
				"seed %d: it is not fed any more", seed)
		}
	}
}

func TestLog_AnEntryIsAppliedOnlyWhereItIsDurable(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	m := r.leader()
	m.node.HangDisk(60 * time.Millisecond) // shorter than it takes to miss the master
	n := m.propose()
	r.world.Run(50 * time.Millisecond)
	for _, other := range r.members {
		assert.False(t, m == other && other.applied(n), "the disk of the leader has not taken it yet")
	}
	r.until("the disk is back", func() bool { return m.applied(n) })
}

func TestLog_AFollowerConfirmsOnlyWhatItsDiskHas(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	m := r.leader()
	for _, other := range r.members {
		if other != m {
			other.node.HangDisk(300 * time.Millisecond)
		}
	}
	n := m.propose()
	r.world.Run(250 * time.Millisecond)
	assert.False(t, m.applied(n), "only the leader's disk has it: that is no majority")
	r.until("the disks are back", func() bool { return m.applied(n) })
}

func TestLog_AFullDiskRefusesNewCommandsAndKeepsTheOneItWasWriting(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	total, free, err := m.node.FS().Usage()
	require.NoError(t, err)
	m.node.FS().SetCapacity(total - free + 5)
	first := m.propose()
	r.world.Run(100 * time.Millisecond)
	assert.False(t, m.applied(first))

	second := m.propose()
	m.ask(&messages.ReadIndex{Header: &messages.Header{Request: 77}})
	r.world.Run(10 * time.Millisecond)
	refused, ok := answerLeader[*messages.ProposeReply](m)
	require.True(t, ok)
	assert.True(t, refused.Dropped)
	assert.Equal(t, []uint64{second}, refused.Proposals, "only what came when the disk was known to be full")
	assert.Equal(t, "cluster_full", refused.Error.GetCode())
	read, ok := answerLeader[*messages.ReadIndexReply](m)
	require.True(t, ok, "reads still work")
	assert.Nil(t, read.Error)

	m.node.FS().SetCapacity(0)
	r.until("there is room again", func() bool { return m.applied(first) })
	assert.False(t, m.applied(second))
	assert.True(t, m.node.Up())
}

func TestLog_AFailedSyncEndsTheNode(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	m.node.FS().FailNextSync("log/*", 1)
	n := m.propose()
	r.until("it keeps running after a failed sync", func() bool { return !m.node.Up() })
	assert.ErrorContains(t, m.node.Halted(), "could not be made durable")
	assert.False(t, m.applied(n))
}

func TestLog_WhoDoesNotLeadTakesNothing(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	m := r.leader()
	var follower *member
	for _, other := range r.members {
		if other != m {
			follower = other
		}
	}
	n := follower.propose()
	follower.ask(&messages.ReadIndex{Header: &messages.Header{Request: 5}})
	r.world.Run(50 * time.Millisecond)
	refused, _ := answerLeader[*messages.ProposeReply](follower)
	assert.Equal(t, []uint64{n}, refused.GetProposals())
	assert.Equal(t, "no_master", refused.GetError().GetCode())
	read, _ := answerLeader[*messages.ReadIndexReply](follower)
	assert.Equal(t, "no_master", read.GetError().GetCode())
	assert.EqualValues(t, 5, read.GetHeader().GetRequest())
	assert.False(t, m.applied(n))
}

func TestLog_AppliedEntriesCanBeReadBack(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	last := m.propose()
	r.until("it is not applied", func() bool { return m.applied(last) })
	m.ask(&messages.ReadLog{Header: &messages.Header{Request: 3}, From: snapshot.FirstIndex + 1, Bytes: 1 << 20})
	r.until("no answer", func() bool { _, ok := answerLeader[*messages.ReadLogReply](m); return ok })
	read, _ := answerLeader[*messages.ReadLogReply](m)
	require.Nil(t, read.Error)
	require.NotEmpty(t, read.Entries)
	assert.Equal(t, m.now.applied, read.Entries[len(read.Entries)-1].Index)
}

func TestLog_ALeaderHandsItsPutsToTheCatalogDecoded(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	m := r.leader()
	put := func() uint64 {
		r.proposed += 2
		m.askToLog(0, &messages.Command{Proposal: r.proposed - 1},
			&messages.Command{Proposal: r.proposed, Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{}}})
		return r.proposed
	}
	r.world.Isolate(m.node.ID())
	lost := put()
	r.until("it did not step down", func() bool { return !m.leads() })
	r.command()
	r.world.HealAll()
	r.world.Run(2 * time.Second)
	r.leader().ask(&messages.TransferLeadership{Header: &messages.Header{Request: 1}, RaftId: m.id})
	r.until("it does not lead again", m.leads)
	put()
	last := put()
	r.until("they are not applied", func() bool { return m.applied(last) })
	require.False(t, m.applied(lost))
	require.Equal(t, 2, m.spared, "the lost put blocks the later ones")
}

func TestLog_ALateOpenOfAFailedActorDoesNotCloseTheLogOfItsSuccessor(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.members[0]
	m.node.SlowDisk(10*time.Second, rigTick)
	r.world.Run(2 * rigTick)
	require.Nil(t, m.wal)
	m.node.Fail(messages.LogPath)
	r.command()
	r.world.Run(10 * time.Second)
	r.command()
	require.NoError(t, m.node.Halted())
}
