package simtest

import (
	"errors"
	"fmt"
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
	row := p.checkpointVolume()
	c := &diskRepair{p, p.story.diskOf(row.Members[0].Disk), row.Members[0].Disk}
	c.victim.destroy()
	c.victim.replace()
	c.await("its row is deleted", func() bool { return c.row() == nil && c.status().State == "healthy" })
	p.requireRecoverable(t)
}

func TestStory_DiskRepair_ASingleNodeReplacesAnEmptiedArchive(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 6152, Nodes: 1, Disks: 2, LargeCatalog: true})
	p.journaled()
	p.story.world.Run(10 * time.Second)
	row := p.checkpointVolume()
	f, err := p.story.diskOf(row.Members[0].Disk).FS().Open(fmt.Sprintf("volumes/t1/%d.vol", row.Id))
	require.NoError(t, err)
	require.NoError(t, errors.Join(f.Truncate(0), f.Close()))
	p.story.world.Run(time.Minute)
	p.requireRecoverable(t)
}

func (p *probe) checkpointVolume() *messages.VolumeRow {
	checkpoint := p.story.masterCatalog().Page(&messages.List{Tenant: model.SystemTenant, Limit: 1}).Files[0]
	require.Contains(p.t, checkpoint.Path, "checkpoint")
	row, _ := p.story.masterCatalog().Volume(checkpoint.Row.Extents[0].Volume)
	return row
}

// requireRecoverable stores a file on a single node, and recovers it without the log.
func (p *probe) requireRecoverable(t *testing.T) {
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
