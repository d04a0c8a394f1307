package simtest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// journaled waits until every change that matters is in the archive.
func (p *probe) journaled() {
	p.t.Helper()
	at := p.story.master().catalog.Applied()
	require.True(p.t, p.story.world.RunUntil(func() bool {
		r := p.archive()
		return r.Error == nil && r.CheckpointIndex > 0 && r.JournalIndex >= at
	}, 5*time.Minute), "%v", p.archive())
}

func (p *probe) archive() *messages.DescribeArchiveReply {
	return ask[*messages.DescribeArchiveReply](p, gatewayPath, &messages.DescribeArchive{Header: p.header()})
}

func TestStory_WhatIsSaidToBeJournaledSurvivesTheNextMoment(t *testing.T) {
	for seed := range uint64(12) {
		p := newClusterProbe(t, 960+seed, 3)
		p.host = p.story.master()
		p.journaled()
		put := p.put("/models/a", "a", nil)
		require.Nil(t, put.Error)
		for _, h := range p.story.hosts { // writing the journal takes longer than asking about it
			h.node.SlowDisk(20*time.Millisecond, time.Minute)
		}
		require.True(t,
			p.story.world.RunUntil(func() bool { return p.archive().JournalIndex >= put.Row.Version }, time.Minute))
		p.story.loseTheLog(t, true)
		report, err := recovery.Recover(p.story.recoverOptions(p.story.hosts[0], true))
		require.NoError(t, err)
		require.GreaterOrEqual(t, report.JournalTo, put.Row.Version, "seed %d: it was said to be journaled", seed)
	}
}

func TestStory_AStalledArchiveDelaysEachAttemptToDropAVolume(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 979, Nodes: 1, observe: observe})
	p.journaled()
	p.story.master().node.Stall(messages.ArchivePath, 30*time.Second)
	for n := range 100 {
		p.large("/models/a", fmt.Sprint("value ", n), 4000)
	}
	p.story.world.Run(30 * time.Second)
	require.Empty(t, p.story.bad)
	require.True(t, p.story.world.RunUntil(p.compacted, 5*time.Minute))
}

func TestStory_AVolumeIsNotDroppedBeforeTheJournalKnowsThatItIsEmpty(t *testing.T) {
	for seed := range uint64(2) {
		// The journal is slower than the sweep that deletes the copies of a dropped volume.
		p := newProbeOf(t, Params{Seed: 980 + seed, Nodes: 3, ArchiveEvery: time.Minute})
		p.fill(40, model.TierCritical, make(map[string]string))
		kept := make(map[string]string)
		for n := range 40 {
			path := fmt.Sprintf("/more/%d", n)
			kept[path] = "more " + path
			p.sendLarge(path, kept[path], model.TierCritical)
		}
		p.answered(40)
		p.journaled()
		before := p.volumes()
		for n := range 30 { // what is left has to be moved
			path := fmt.Sprintf("/more/%d", n)
			delete(kept, path)
			p.send(gatewayPath, &messages.Delete{Header: p.header(), Tenant: clientTenant, Path: path})
		}
		p.answered(30)
		deleted := func() bool {
			now := p.volumes()
			for id, row := range before {
				if row.LiveBytes > 0 && len(now) > 0 && now[id] == nil && !slices.ContainsFunc(p.story.hosts,
					func(h *host) bool { return h.data.Volumes.Has(model.VolumeID(id)) }) {
					return true
				}
			}
			return false
		}
		require.True(t, p.story.world.RunUntil(deleted, 5*time.Minute), "%v", p.volumes())
		p.story.loseTheLog(t, false)
		report, err := recovery.Recover(p.story.recoverOptions(p.story.hosts[0], true))
		require.NoError(t, err)
		require.Zero(t, report.Elsewhere,
			"seed %d: content is gone with a volume that was dropped: %v", seed, report.Missing)
		p.comeBack(p.story.hosts[0])
		p.checkKept(kept)
	}
}

func TestStory_PiecesOfTheJournalAreCarriedFromMachinesThatCannotBeReached(t *testing.T) {
	p := newClusterProbe(t, 995, 5)
	want := p.mixed(10)
	p.story.world.Run(2 * time.Second)
	p.journaled()
	p.story.loseTheLog(t, false)
	all, err := recovery.Recover(p.story.recoverOptions(p.story.hosts[0], false))
	require.NoError(t, err)

	first := p.story.hosts[2]
	whole := p.story.recoverOptions(first, true)
	alone, others := whole, whole
	alone.Dirs, others.Dirs = whole.Dirs[:1], whole.Dirs[1:]
	for i, other := range others.Dirs {
		one := others
		one.Dirs = []recovery.Dir{other}
		var pieces bytes.Buffer
		count, err := recovery.Export(one, &pieces)
		require.NoError(t, err)
		if i == 0 {
			assert.NotZero(t, count)
		}
		disk := vfs.NewMemFS(1)
		f, err := disk.Create("pieces")
		require.NoError(t, err)
		_, err = f.WriteAt(pieces.Bytes(), 0)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		alone.Carried = append(alone.Carried, recovery.Dir{Name: "pieces", FS: disk})
	}
	report, err := recovery.Recover(alone)
	require.NoError(t, err)
	assert.Equal(t, all.JournalTo, report.JournalTo, "as far as with every directory")
	_, err = recovery.AsWorker(others)
	require.NoError(t, err)
	p.comeBack(first)
	require.True(t, p.story.world.RunUntil(func() bool { return len(p.story.unverified()) == 0 }, 2*time.Minute), "%v",
		p.story.unverified())
	p.requireAll(want)
}

// damageArchive flips a byte in every copy of the records whose paths begin so.
func (s *story) damageArchive(t *testing.T, prefix string) (damaged int) {
	for _, h := range s.hosts {
		volumes, states, err := volume.Open(h.node.FS(), volume.Options{})
		require.NoError(t, err)
		for _, v := range states {
			require.NoError(t, volumes.Walk(v.ID, 0, func(rec volume.Record, at volume.Placed) error {
				if rec.Tenant != model.SystemTenant || !strings.HasPrefix(rec.Path, prefix) {
					return nil
				}
				damaged++
				f, err := h.node.FS().Open(fmt.Sprintf("volumes/t%d/%s.vol", v.Tier, v.ID))
				require.NoError(t, err)
				last := make([]byte, 1)
				_, err = f.ReadAt(last, int64(at.Offset+at.RecordBytes-1))
				require.NoError(t, err)
				_, err = f.WriteAt([]byte{last[0] ^ 1}, int64(at.Offset+at.RecordBytes-1))
				require.NoError(t, err)
				return f.Close()
			}))
		}
		require.NoError(t, volumes.Close())
	}
	return damaged
}

func TestRecover_ADamagedCheckpointIsPassedOverForAnother(t *testing.T) {
	p := newClusterProbe(t, 990, 3)
	want := p.mixed(8)
	p.journaled()
	checkpoints := make(map[uint64]bool)
	require.True(t, p.story.world.RunUntil(func() bool {
		require.Nil(t, p.put("/models/more", fmt.Sprint(p.story.world.Elapsed()), nil).Error)
		p.story.world.Run(300 * time.Millisecond)
		checkpoints[p.archive().CheckpointIndex] = true
		return len(checkpoints) > 2
	}, time.Minute))
	p.journaled()
	p.story.loseTheLog(t, false)
	opt := p.story.recoverOptions(p.story.hosts[0], false)
	whole, err := recovery.Recover(opt)
	require.NoError(t, err)
	require.NotZero(t, p.story.damageArchive(t, fmt.Sprintf("/checkpoint/%016x-%016x/", 1, whole.Checkpoint)))
	report, err := recovery.Recover(p.story.recoverOptions(p.story.hosts[0], true))
	require.NoError(t, err)
	assert.NotEqual(t, whole.Checkpoint, report.Checkpoint, "another one is taken")
	assert.Equal(t, whole.JournalTo, report.JournalTo, "and goes as far")
	assert.NotEmpty(t, report.Notes)
	p.comeBack(p.story.hosts[0])
	p.requireAll(want)
}

// Until it has looked, a new master does not know how far the archive is behind, and what
// the master before it left is in no piece of the journal.
func TestStory_ANewMasterJournalsWhatTheOldOneLeftAtOnce(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 990, Nodes: 3, ArchiveEvery: time.Minute})
	require.Nil(t, p.put("/models/known", "journaled", nil).Error)
	p.journaled()
	require.Nil(t, p.put("/models/late", "not journaled", nil).Error)
	old := p.story.master()
	late := old.catalog.Applied()
	old.turnOff(false)
	p.host = p.story.currentHosts()[0]
	require.True(t,
		p.story.world.RunUntil(func() bool { m := p.story.master(); return m != nil && m != old }, time.Minute))
	p.waitReady()
	p.story.world.Run(3 * time.Second)
	r := p.archive()
	require.Nil(t, r.Error)
	assert.GreaterOrEqual(t, r.JournalIndex, late, "%v", r)
}

// A slow disk stands in for a large catalog.
func TestStory_CheckpointAndBackupWaitForASlowSnapshotWhileTheJournalGoesOn(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 990, Nodes: 1, Still: true})
	for n := range 200 {
		p.sendTier(fmt.Sprintf("/models%s/%d", strings.Repeat("/directory", 80), n), fmt.Sprint(n), model.TierCritical)
	}
	p.answered(200)
	p.journaled()
	p.host.node.SlowDisk(100*time.Millisecond, time.Hour)
	world, from := p.story.world, p.host.catalog.Applied()
	for n := 0; p.archive().CheckpointIndex <= from; n++ {
		require.Less(t, n, 100, "no checkpoint is completed")
		put := p.put("/models/a", fmt.Sprint("a", n), nil)
		require.Nil(t, put.Error)
		world.Run(3 * time.Second)
		require.Empty(t, p.archive().Failure, "the archive gives up")
		require.GreaterOrEqual(t, p.archive().JournalIndex, put.Row.Version, "the journal stands still")
	}

	began, acknowledged := world.Elapsed(), p.put("/models/b", "b", nil).Row.Version
	made := &messages.PrepareBackupReply{}
	for made.Index == 0 {
		made = ask[*messages.PrepareBackupReply](p, gatewayPath,
			&messages.PrepareBackup{Header: p.header(), Pending: made.Pending})
		require.Nil(t, made.Error, "the backup gives up")
		require.Less(t, world.Elapsed()-began, 5*time.Minute, "the backup never ends")
		require.Nil(t, p.put("/models/b", fmt.Sprint(world.Elapsed()), nil).Error)
	}
	assert.GreaterOrEqual(t, made.Index, acknowledged)
	assert.Greater(t, world.Elapsed()-began, 30*time.Second, "the snapshot is too fast for this story")
}
