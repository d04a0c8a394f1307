package simtest

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// failingDisk is an idle cluster in which a follower with files of the rebuildable tier is about to lose its disk.
type failingDisk struct {
	*probe
	victim *host
	disk   *vfs.FaultFS
}

func newFailingDisk(t *testing.T, heartbeat time.Duration) *failingDisk {
	disks := map[*host]*vfs.FaultFS{}
	p := newProbeOf(t, Params{Seed: 6100, Nodes: 5, Still: true, Alike: true, Erasure: true, Heartbeat: heartbeat,
		observe: func(h *host, rt runtime.Runtime) vfs.FS {
			disks[h] = sim.InjectDiskFaults(rt)
			return observe(h, rt)
		}})
	p.setScheme("/sessions", model.SchemeOf(2, 2))
	p.fillTiers()
	p.story.world.Run(10 * time.Second)
	p.host = p.story.master()
	for _, h := range p.story.followers() {
		if c := (&failingDisk{p, h, disks[h]}); c.holdsTier(1) && c.holdsTier(2) && c.holdsTier(3) {
			return c
		}
	}
	require.FailNow(t, "no follower has all tiers")
	return nil
}

// fail breaks volumes and probes. It spares the log, whose failure would end the process.
func (c *failingDisk) fail(err error, ops ...vfs.FaultOp) {
	for _, op := range ops {
		for _, match := range []string{"volumes/*/*", "tmp/sync", "tmp/probe"} {
			c.disk.Add(vfs.FaultRule{Op: op, Match: match, Err: err})
		}
	}
}

func (c *failingDisk) holdsTier(tier uint32) bool {
	return slices.ContainsFunc(c.catalogRows(), func(row *messages.VolumeRow) bool {
		return row.Tier == tier && row.LiveBytes > 0 && replicaOn(row, c.victim) != nil
	})
}

func (c *failingDisk) requireRepaired(tiers ...uint32) {
	c.t.Helper()
	c.story.world.Run(80 * time.Second)
	for _, tier := range tiers {
		require.False(c.t, c.holdsTier(tier), "tier %d: %v", tier, c.catalogRows())
	}
	jobs := c.jobs(messages.JobKind_REPAIR)
	require.NotEmpty(c.t, jobs)
	require.False(c.t, slices.ContainsFunc(jobs, (*messages.JobRow).Active), "%v", jobs)
	require.Equal(c.t, messages.WorkerState_HEALTHY, c.stateOf(c.victim))
}

func (c *failingDisk) requireRecovery() {
	c.t.Helper()
	c.disk.Clear()
	c.story.world.Run(30 * time.Second)
	c.wholeAgain("after the disk has recovered")
	c.readBack()
	require.Equal(c.t, "healthy", c.status().State, "%v", c.status().Warnings)
}

func TestStory_AFailedDiskThatIsReadOnlyLosesNothing(t *testing.T) {
	c := newFailingDisk(t, heartbeatInterval)
	c.fail(syscall.EROFS, vfs.FaultCreate, vfs.FaultRemove, vfs.FaultWrite, vfs.FaultSync, vfs.FaultRename)
	c.requireRepaired(1, 2, 3)
	c.fail(syscall.EIO, vfs.FaultAny)
	c.readBack()
}

func TestStory_AFailedDiskThatIsUnreadableKeepsItsLastCopies(t *testing.T) {
	c := newFailingDisk(t, heartbeatInterval)
	c.fail(syscall.EIO, vfs.FaultAny)
	c.requireRepaired(1, 2)
	require.True(t, c.holdsTier(3))
	before := c.disk.Hits()
	c.story.world.Run(30 * time.Second)
	require.Less(t, c.disk.Hits()-before, 1500, "far more calls than the regular checks of its files")
	c.requireRecovery()
}

func TestStory_AFailedDiskThatHangsIsRepaired(t *testing.T) {
	c := newFailingDisk(t, heartbeatInterval)
	c.victim.node.HangDisk(90 * time.Second)
	c.requireRepaired(1, 2)
	c.requireRecovery()
}

func TestStory_AFullDiskThatHangsBrieflyIsNoFailedDisk(t *testing.T) {
	c := newFailingDisk(t, actors.DefaultOptions().HeartbeatInterval)
	for _, match := range []string{"tmp/sync", "tmp/probe"} {
		c.disk.Add(vfs.FaultRule{Op: vfs.FaultWrite, Match: match, NoSpace: true})
	}
	c.victim.node.HangDisk(20 * time.Second)
	c.story.world.Run(time.Minute)
	require.Empty(t, c.jobs(messages.JobKind_REPAIR))
	c.readBack()
}

func TestStory_ABurstOfErrorsIsNoFailedDisk(t *testing.T) {
	c := newFailingDisk(t, actors.DefaultOptions().HeartbeatInterval)
	c.fail(syscall.EIO, vfs.FaultCreate)
	c.story.world.Run(12 * time.Second)
	require.Equal(t, "degraded", c.status().State)
	c.disk.Clear()
	c.story.world.Run(40 * time.Second)
	require.Empty(t, c.jobs(messages.JobKind_REPAIR))
}
