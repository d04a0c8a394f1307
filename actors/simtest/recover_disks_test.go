package simtest

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/store/vfs"
)

func TestStory_RecoveryFindsTheCatalogOnTheDisks(t *testing.T) {
	for _, dirsLost := range []bool{false, true} {
		t.Run(fmt.Sprint("directories lost: ", dirsLost), func(t *testing.T) {
			p := newProbeOf(t, Params{Seed: 6101, Nodes: 3, Disks: 2})
			want, first := p.mixed(4), p.story.hosts[0]
			p.journaled()
			p.story.loseTheLog(t, false)
			var named []string // the disks of the first host are at their old paths
			for _, h := range p.story.hosts {
				if h != first {
					named = append(named, h.disks[0].id(), h.disks[1].id())
				}
				if dirsLost {
					h.node.ReplaceDisk(vfs.NewMemFS(1), h.node.Incarnation())
					h.index.close()
					h.rejoins, h.epoch, h.index = true, model.Epoch{}, storedIndex{}
				}
			}
			opt := p.story.recoverOptions(first, false)
			opt.Disks, opt.OpenDisk = named, func(path string) (vfs.FS, error) {
				if slices.Contains(named, path) {
					return p.story.diskOf(path).FS(), nil
				}
				return first.openOffline(path)
			}
			if dirsLost {
				opt.Dirs, opt.Disks = opt.Dirs[:1], append([]string{mountPath(0), mountPath(1)}, named...)
			}
			_, err := recovery.Recover(opt)
			require.NoError(t, err)
			assert.Equal(t, dirsLost, len(first.node.FS().Names()) == 0, "a plan leaves an empty directory empty")
			opt.Apply = true
			report, err := recovery.Recover(opt)
			require.NoError(t, err)
			assert.Zero(t, report.Elsewhere, "%v", report.Missing)
			p.comeBack(first)
			p.requireAll(want)
			assert.Empty(t, p.lostAndFound())
			require.Nil(t, p.put("/models/after", "after", nil).Error)
			require.Empty(t, p.story.bad)
		})
	}
}

func TestStory_ANodeWithoutItsDataDirectoryReturnsOnceItsDiskIsMounted(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 6103, Nodes: 3, Disks: 1})
	want, s := p.mixed(4), p.story
	h := s.hosts[1]
	d := h.disks[0]
	id := d.id()

	s.crash(h, false)
	h.node.ReplaceDisk(vfs.NewMemFS(1), h.node.Incarnation())
	h.index.close()
	h.rejoins, h.epoch, h.index = true, model.Epoch{}, storedIndex{}
	d.pullOut()
	s.world.Run(time.Second)
	require.False(t, h.node.Up(), "it would format the bare mount point")

	d.putBack()
	s.world.RunUntil(func() bool { return h.ready && d.serves() }, time.Minute)
	require.True(t, h.ready && d.serves())
	assert.Equal(t, id, d.identity().DiskID)
	p.requireAll(want)
	require.Empty(t, s.bad)
}

func TestStory_ALostPartOfTheLogIsReplayedFromTheDisks(t *testing.T) {
	ssd := diskModel{diskType: "ssd", roomBytes: 2 * smallestDisk}
	c := newForgetfulCluster(t, 6102, ssd, ssd)
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	c.story.world.Run(2 * patientInterval) // the volumes of the offline voter are replaced
	lost := c.putMany("lost", 10)
	c.story.world.Run(time.Second)
	c.endLostPeriod()
	c.comeBackUnderAnotherID(c.master)
	c.requireKept(c.master.node.FS(), lost)
	_, err := recovery.Redo(t.Context(), c.edgeOf(c.master), c.master.node.FS())
	require.NoError(t, err)
	for _, path := range lost {
		assert.Equal(t, "value of "+path, c.value(path))
	}
}

func TestStory_ADamagedOnlyCopyIsSalvagedFromAFailedDisk(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 6103, Nodes: 3, Disks: 2, Still: true})
	var paths []string
	for n := range 20 {
		paths = append(paths, fmt.Sprint("/cache/", n))
		require.Nil(t, p.put(paths[n], "value of "+paths[n], nil).Error)
	}
	p.story.world.Run(3 * time.Second)
	file, _ := p.story.masterCatalog().Stat(clientTenant, paths[0])
	e := file.Extents[0]
	row, _ := p.story.masterCatalog().Volume(e.Volume)
	require.Greater(t, row.LiveBytes, int64(e.RecordBytes))
	d := p.story.diskOf(row.Members[0].Disk)
	require.NoError(t, d.FS().Damage(fmt.Sprintf("volumes/t3/%d.vol", e.Volume), int64(e.Offset+e.RecordBytes-1)))
	d.fail(vfs.FaultRule{Op: vfs.FaultMutate, Err: syscall.EROFS})
	salvaged := p.story.world.RunUntil(func() bool {
		row, _ = p.story.masterCatalog().Volume(e.Volume)
		return row.LiveBytes == int64(e.RecordBytes)
	}, 2*time.Minute)
	require.True(t, salvaged, "%v", row)
	p.story.world.Run(10 * time.Second) // repair copies its intact volumes
	d.destroy()
	for _, path := range paths[1:] {
		assert.Equal(t, "value of "+path, p.value(path))
	}
}
