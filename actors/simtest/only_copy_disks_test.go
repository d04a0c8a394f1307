package simtest

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/vfs"
)

func TestStory_DiskRepair_OpenVolumesAreSavedFromADiskThatStartsReadOnly(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		c := newDiskRepair(t, nodes)
		c.victim.host.turnOff(false)
		c.victim.fail(vfs.FaultRule{Op: vfs.FaultMutate, Err: syscall.EROFS})
		c.victim.host.turnOn()
		c.story.world.Run(10 * time.Second)
		c.await("it is empty", func() bool { return len(c.held()) == 0 })
		c.victim.replace()
		c.awaitHealthy()
		c.readBack()
	}
}

func TestStory_DiskRepair_ASingleNodeReplacesTheArchiveOfADeadDisk(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 6151, Nodes: 1, Disks: 2, LargeCatalog: true})
	p.journaled()
	checkpoint := p.story.masterCatalog().Page(&messages.List{Tenant: model.SystemTenant, Limit: 1}).Files[0]
	require.Contains(t, checkpoint.Path, "checkpoint")
	row, _ := p.story.masterCatalog().Volume(checkpoint.Row.Extents[0].Volume)
	c := &diskRepair{p, p.story.diskOf(row.Members[0].Disk), row.Members[0].Disk}
	c.victim.destroy()
	c.victim.replace()
	c.await("its row is deleted", func() bool { return c.row() == nil && c.status().State == "healthy" })

	require.Nil(t, p.put("/models/a", "a", nil).Error)
	p.journaled()
	p.story.loseTheLog(t, false)
	opt := p.story.recoverOptions(p.host, true)
	opt.OpenDisk = p.host.openOffline
	_, err := recovery.Recover(opt)
	require.NoError(t, err)
	p.comeBack(p.host)
	require.Equal(t, "a", p.value("/models/a"))
}
