package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

func TestStory_ASingleNodeWhoseLogLostItsEndRefusesToStartAndIsRecovered(t *testing.T) {
	for number, dirs := range [][]string{nil, {"log", "snapshots"}} {
		p := newProbeOf(t, Params{Seed: 1540 + uint64(number), Nodes: 1, Still: true})
		before := p.putMany("before", 10)
		old := p.host.copyDisk()
		journaled := p.putMany("journaled", 20)
		p.remove(before[0])
		p.journaled()
		last := p.putNewer("last", 3, "/models")
		p.host.turnOff(false)
		if dirs == nil {
			require.NoError(t, p.host.cutLog())
		} else {
			require.NoError(t, p.host.putBack(old.disk, dirs...))
		}
		for range 2 { // the first start must not hide the loss from the second
			p.host.node.Restart()
			require.True(t, p.story.world.RunUntil(func() bool { return !p.host.node.Up() }, 10*time.Second),
				"%v: the node starts without acknowledged changes", dirs)
			require.ErrorContains(t, p.host.node.Halted(), "`tiercel recover --data-dir DIR --yes`")
		}
		p.story.watch = newWatched()
		_, err := recovery.Recover(p.story.recoverOptions(p.host, true))
		require.NoError(t, err, "the command that the message names must work")
		p.comeBack(p.host)
		p.requireThere(before[1:])
		p.requireThere(journaled)
		require.Empty(t, p.value(before[0]))
		for _, path := range last {
			if p.value(path) == "" {
				p.requireFound([]string{path})
			}
		}
	}
}

// The data directory takes its own log mark with it, so only the disks show what the log has lost.
func TestStory_ASingleNodeWhoseDataDirectoryWasRolledBackIsRecoveredFromItsDisks(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 6104, Nodes: 1, Disks: 3})
	h := p.host
	require.Nil(t, p.put("/models/old", "old", nil).Error)
	old := h.copyDisk()
	require.Nil(t, p.put("/models/new", "new", nil).Error)
	p.journaled()
	p.story.world.Run(2 * time.Second)
	h.turnOff(false)
	h.node.ReplaceDisk(old.disk, old.incarnation)
	h.index.close()
	h.epoch, h.index, p.story.watch = model.Epoch{}, storedIndex{}, newWatched()

	h.node.Restart()
	require.True(t, p.story.world.RunUntil(func() bool { return !h.node.Up() }, 10*time.Second), "it has started")
	require.ErrorContains(t, h.node.Halted(), "log/ has lost acknowledged changes")
	opt := p.story.recoverOptions(h, true)
	opt.OpenDisk = h.openOffline
	_, err := recovery.Recover(opt)
	require.NoError(t, err)
	p.comeBack(h)
	p.requireAll(map[string]string{"/models/old": "old", "/models/new": "new"})
}

// A master with the old catalog would quarantine the newer volumes, to which compaction may have moved older files.
func TestStory_VotersWhoseDataDirectoriesWereRolledBackElectNoMasterAndAreRecovered(t *testing.T) {
	p := rolledBackVoters(t)
	for _, h := range p.story.hosts {
		h.turnOn()
	}
	require.False(t, p.story.world.RunUntil(p.story.serving, 2*time.Minute), "the outdated catalog has a master")
	p.recoverRolledBack()
}

func TestStory_DisksThatAreMountedAfterVotersWereRolledBackStayClosedAndAreRecovered(t *testing.T) {
	p := rolledBackVoters(t)
	hosts, world := p.story.hosts, p.story.world
	for _, h := range hosts {
		for _, d := range h.contentDisks() {
			d.unmount()
		}
		h.turnOn()
	}
	require.True(t, world.RunUntil(func() bool { return p.story.master() != nil }, time.Minute))
	for range 40 { // the outdated log grows beyond the disks' marks
		p.host = p.story.master()
		ask[*messages.MutationReply](p, gatewayPath, &messages.Delete{
			Header: p.header(), Tenant: clientTenant, Path: "/models/absent",
		})
	}
	for _, h := range hosts {
		for _, d := range h.contentDisks() {
			d.putBack()
		}
	}
	requireClosed := func() {
		world.Run(30 * time.Second)
		for _, h := range hosts {
			for _, d := range h.contentDisks() {
				require.Nil(t, d.volumes(), "%s of %s is open", d.path, h.name)
			}
		}
	}
	requireClosed()
	hosts[1].turnOff(false) // the others keep their master
	hosts[1].turnOn()
	requireClosed()
	for _, h := range hosts {
		h.turnOff(false)
	}

	for _, h := range hosts {
		h.turnOn()
	}
	require.False(t, world.RunUntil(p.story.serving, 2*time.Minute), "a restart has hidden the rollback")
	p.recoverRolledBack()
}

// The node leads in the first term after its snapshot twice, unless it skips terms.
func TestStory_ASingleNodeThatStartsWithoutItsDisksAfterARollbackLeavesThemClosed(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 6107, Nodes: 1, Disks: 2, Still: true})
	h, world := p.host, p.story.world
	require.Nil(t, p.put("/models/old", "old", nil).Error)
	world.Run(3 * time.Second)
	h.turnOff(false)
	old := h.copyDisk()
	p.comeBack(h)
	require.Nil(t, p.put("/models/new", "new", nil).Error)
	p.journaled()
	world.Run(2 * time.Second)
	marked := h.catalog.Applied()
	h.turnOff(false)
	h.node.ReplaceDisk(old.disk, old.incarnation)
	h.index.close()
	h.epoch, h.index, p.story.watch = model.Epoch{}, storedIndex{}, newWatched()
	for _, d := range h.contentDisks() {
		d.unmount()
	}

	h.turnOn()
	require.True(t, world.RunUntil(func() bool { return p.story.master() != nil }, time.Minute))
	for h.catalog.Applied() <= marked {
		ask[*messages.MutationReply](p, gatewayPath, &messages.Delete{
			Header: p.header(), Tenant: clientTenant, Path: "/models/absent",
		})
	}
	for _, d := range h.contentDisks() {
		d.putBack()
	}
	world.Run(30 * time.Second)
	for _, d := range h.contentDisks() {
		require.Nil(t, d.volumes(), "%s is open", d.path)
	}
	p.recoverRolledBack()
}

// rolledBackVoters returns three stopped voters whose data directories have /models/old, and whose disks also have
// /models/new.
func rolledBackVoters(t *testing.T) *probe {
	p := newProbeOf(t, Params{Seed: 6106, Nodes: 3, Disks: 2, Still: true})
	p.host = p.story.master()
	require.Nil(t, p.put("/models/old", "old", nil).Error)
	old := map[*host]diskState{}
	for _, h := range p.story.hosts {
		old[h] = h.copyDisk()
	}
	require.Nil(t, p.put("/models/new", "new", nil).Error)
	p.journaled()
	p.story.world.Run(2 * time.Second)
	for _, h := range p.story.hosts {
		h.turnOff(false)
		h.node.ReplaceDisk(old[h].disk, old[h].incarnation)
		h.index.close()
		h.epoch, h.index = model.Epoch{}, storedIndex{}
	}
	p.story.watch = newWatched()
	return p
}

// recoverRolledBack follows the advice of the status after rolledBackVoters, and requires both files.
func (p *probe) recoverRolledBack() {
	hosts := p.story.hosts
	for _, h := range hosts {
		h.turnOff(false)
	}
	for i, h := range hosts { // each machine has only its own disks
		opt, command := p.story.recoverOptions(h, true), recovery.AsWorker
		opt.Dirs, opt.OpenDisk, opt.DiscardLog = opt.Dirs[:1], h.openOffline, true
		if i == 0 {
			command = recovery.Recover
		}
		_, err := command(opt)
		require.NoError(p.t, err)
	}
	p.comeBack(hosts[0])
	p.requireAll(map[string]string{"/models/old": "old", "/models/new": "new"})
}

// The lost entries may have removed the standby, so nothing else would stop the outdated master.
func TestStory_AMasterThatWasRolledBackDoesNotLeadWithoutItsStandby(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 6105, Nodes: 2, Disks: 2})
	p.story.world.Run(3 * time.Second)
	h, standby := p.story.master(), p.story.standby()
	p.host = h
	old := h.copyDisk()
	require.Nil(t, p.put("/models/new", "new", nil).Error)
	p.story.world.Run(2 * time.Second)
	standby.turnOff(false)
	h.turnOff(false)
	h.node.ReplaceDisk(old.disk, old.incarnation)
	h.index.close()
	h.epoch, h.index, p.story.watch = model.Epoch{}, storedIndex{}, newWatched()

	h.node.Restart()
	require.True(t, p.story.world.RunUntil(func() bool { return !h.node.Up() }, time.Minute), "it has started")
	require.ErrorContains(t, h.node.Halted(), "log/ has lost acknowledged changes")

	standby.turnOn()
	h.turnOn()
	p.waitReady()
	require.Equal(t, "new", p.value("/models/new"))
}

// Only tier 1 waits for the standby, so one that answers may still lack acknowledged writes.
func TestStory_AMasterThatWasRolledBackDoesNotLeadWithAStandbyThatIsBehind(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 6106, Nodes: 2, Disks: 2})
	p.story.world.Run(3 * time.Second)
	h, standby := p.story.master(), p.story.standby()
	p.host = h
	old := h.copyDisk()
	standby.turnOff(false)
	p.story.world.Run(5 * time.Second)
	p.sendTier("/cache/new", "new", model.TierRebuildable)
	p.story.world.Run(3 * time.Second)
	h.turnOff(false)
	h.node.ReplaceDisk(old.disk, old.incarnation)
	h.index.close()
	h.epoch, h.index, p.story.watch = model.Epoch{}, storedIndex{}, newWatched()

	standby.turnOn()
	h.node.Restart()
	require.True(t, p.story.world.RunUntil(func() bool { return !h.node.Up() }, time.Minute), "it has started")
	require.ErrorContains(t, h.node.Halted(), "the standby lacks them, too")
}
