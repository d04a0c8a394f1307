package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
)

// Four hosts have a small SSD and a large hard disk each. Placement seals the volumes of full SSDs while they are
// small. A merge frees the SSDs, so placement seals the volumes of the hard disks, which are small, too.
func TestStory_AnIdleClusterComesToRest(t *testing.T) {
	for i, c := range []struct {
		name                            string
		ssdBytes, hddBytes, volumeBytes uint64
	}{
		{"the SSDs fill up", 2 << 20, 24 << 20, 4 << 20},
		{"the hard disks are twice as large", 2 << 20, 4 << 20, 4 << 20},
		{"even full volumes are small", 8 << 20, 24 << 20, 64 << 10},
	} {
		t.Run(c.name, func(t *testing.T) {
			var idleBytes int64
			params := Params{Seed: 2101 + 2*uint64(i), Nodes: 8, Alike: true, NoArchive: true, observe: countWrites}
			p := newProbeWith(t, params, func(p *probe) {
				for range params.Nodes {
					h := p.story.addHost()
					h.tune = func(opt *actors.Options) {
						opt.CapacityBytes, opt.MaxVolumeBytes = c.ssdBytes, c.volumeBytes
						if h.number%2 == 0 {
							opt.Worker.DiskType, opt.CapacityBytes = "hdd", c.hddBytes
						}
						opt.ReserveBytes = 3 << 19 // so that a full SSD still has the higher score
						usual := actors.DefaultOptions()
						opt.Tick, opt.HeartbeatInterval = usual.Tick, 2*time.Second
						opt.SnapshotEveryBytes, opt.SnapshotChunkBytes = 64<<10, usual.SnapshotChunkBytes
						opt.Settings = settings.Defaults()
						opt.Settings.MergeBelowBytes, opt.Settings.ScrubBytesPerSecond = 512<<10, 0
					}
					h.node.Restart()
				}
			})
			kept := make(map[string]string)
			for _, files := range []int{200, 60, 60, 60} {
				for range files {
					path := fmt.Sprintf("/datasets/%d", len(kept))
					kept[path] = fmt.Sprintf("value %d", len(kept))
					p.sendLarge(path, kept[path], model.TierCritical)
					p.answered(1)
				}
				idleBytes += p.story.checkRest(maxRewrites*p.story.liveCopyBytes() - idleBytes)
				t.Logf("%d files: %d of %d bytes were written while idle", len(kept), idleBytes, p.story.watch.written)
				require.Empty(t, p.story.bad)
			}
			require.Positive(t, idleBytes, "nothing was merged")
			p.checkKept(kept)
		})
	}
}
