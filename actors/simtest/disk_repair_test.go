package simtest

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// diskRepair is an idle cluster with several disks on each host. victim has files of tier 3.
type diskRepair struct {
	*probe
	victim *disk
	id     string // of victim
}

func newDiskRepair(t *testing.T, nodes int) *diskRepair {
	disks := 3
	if nodes == 1 {
		disks = 4 // three have the copies of tier 1, and one can take those of the victim
	}
	p := newProbeOf(t, Params{Seed: 6150, Nodes: nodes, Disks: disks, Still: true, Alike: true})
	p.fillTiers()
	p.story.world.Run(5 * time.Second)
	rows := p.catalogRows()
	i := slices.IndexFunc(rows, func(row *messages.VolumeRow) bool { return row.Tier == 3 && row.LiveBytes > 0 })
	id := rows[i].Members[0].Disk
	return &diskRepair{p, p.story.diskOf(id), id}
}

func (c *diskRepair) row() *messages.DiskRow {
	w, _ := c.story.masterCatalog().Worker(messages.NodeOf(c.id))
	return w.Disk(c.id)
}

func (c *diskRepair) await(what string, so func() bool) {
	c.t.Helper()
	for end := c.story.world.Elapsed() + 3*time.Minute; !so(); c.story.world.Run(time.Second) {
		if c.story.world.Elapsed() > end {
			require.FailNow(c.t, what, "%v\n%v\n%v\n%v", c.row(), c.status().Warnings, c.held(), c.status().Jobs)
		}
	}
}

func (c *diskRepair) held() []*messages.VolumeRow {
	return slices.DeleteFunc(c.catalogRows(), func(row *messages.VolumeRow) bool { return row.MemberOn(c.id) == nil })
}

func (c *diskRepair) awaitHealthy() {
	c.t.Helper()
	c.await("the cluster is healthy and idle", func() bool {
		s := c.status()
		return s.State == "healthy" && !slices.ContainsFunc(s.Jobs, (*messages.JobRow).Active)
	})
	c.wholeAgain("at the end")
}

func (c *diskRepair) awaitStranded() {
	c.t.Helper()
	c.await("only tier 3 is left, and stranded", func() bool {
		return len(c.affected()) > 0 && !slices.ContainsFunc(c.held(),
			func(row *messages.VolumeRow) bool { return row.Tier != 3 && row.LiveBytes > 0 })
	})
	require.Contains(c.t, c.affected()[0], "STRANDED")
}

func (c *diskRepair) deleteAffected() {
	for _, f := range ask[*messages.FindAffectedReply](c.probe, gatewayPath,
		&messages.FindAffected{Header: c.header(), Rows: 1000, Limit: 100}).Files {
		c.remove(f.Path)
	}
}

func TestStory_DiskRepair_EachDiskOfAHostIsSavedAndReplacedInTurn(t *testing.T) {
	c := newDiskRepair(t, 3)
	for _, d := range slices.Clone(c.victim.host.disks) {
		c.id = d.id()
		d.fail(vfs.FaultRule{Op: vfs.FaultMutate, Err: syscall.EROFS})
		c.await("it is failed and empty", func() bool {
			return c.row().State == messages.DiskState_DISK_FAILED && len(c.held()) == 0
		})
		d.replace()
		c.await("its row is deleted", func() bool { return c.row() == nil })
		c.awaitHealthy()
	}
	c.readBack()
}

func TestStory_DiskRepair_OnlyCopiesReturnWithTheirDisks(t *testing.T) {
	c := newDiskRepair(t, 3)
	c.victim.pullOut()
	c.awaitStranded()
	for _, d := range c.victim.host.disks {
		d.pullOut()
	}
	c.story.world.Run(time.Minute)
	for _, d := range c.victim.host.disks {
		d.putBack()
	}
	c.awaitHealthy()
	c.readBack()
}

func TestStory_DiskRepair_AReplacedDiskIsForgottenWithItsLastFile(t *testing.T) {
	c := newDiskRepair(t, 3)
	c.victim.destroy()
	c.awaitStranded()
	c.victim.replace()
	c.deleteAffected()
	c.await("its row is deleted", func() bool { return c.row() == nil })
	c.awaitHealthy()
}

func TestStory_DiskRepair_AForcedRemovalGivesUpTheOnlyCopies(t *testing.T) {
	c := newDiskRepair(t, 3)
	c.victim.destroy()
	c.awaitStranded()
	for _, forced := range []bool{false, true} {
		r := ask[*messages.RemoveNodeReply](c.probe, gatewayPath,
			&messages.RemoveNode{Header: c.header(), Node: messages.NodeOf(c.id), Disk: c.id, Forced: forced})
		require.Equal(t, forced, r.Error == nil, "%v", r.Error)
	}
	require.Contains(t, c.affected()[0], "LOST")
	c.deleteAffected()
	c.awaitHealthy()
}

func TestStory_DiskRepair_OneDiskIsDrainedAndRemoved(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		c := newDiskRepair(t, nodes)
		var bytes uint64
		for _, row := range c.held() {
			bytes += max(row.CommittedEnd, row.SealedEnd)
		}
		early := ask[*messages.RemoveNodeReply](c.probe, gatewayPath,
			&messages.RemoveNode{Header: c.header(), Node: messages.NodeOf(c.id), Disk: c.id})
		require.Equal(t, model.ReasonNotDrained, model.ReasonOf(early.Error.Err("remove")))
		for _, dry := range []bool{true, false} {
			r := ask[*messages.StartJobReply](c.probe, gatewayPath,
				&messages.DrainWorker{Header: c.header(), Node: messages.NodeOf(c.id), Disk: c.id, DryRun: dry})
			require.Nil(t, r.Error)
			require.Equal(t, dry, r.PlanBytes == bytes, "%d bytes, and the plan is %v", bytes, r.Plan)
		}
		c.awaitHealthy()
		c.story.world.Run(20 * time.Second) // its worker closes it
		c.scrub()
		require.Nil(t, ask[*messages.RemoveNodeReply](c.probe, gatewayPath,
			&messages.RemoveNode{Header: c.header(), Node: messages.NodeOf(c.id), Disk: c.id}).Error)
		c.victim.destroy()
		c.story.world.Run(10 * time.Second)
		c.awaitHealthy()
		c.readBack()
	}
}
