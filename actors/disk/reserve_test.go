package disk

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

func TestTrim_ANodeWithContentDisksTrimsItsMetadataOnlyIfADiskIsShortOfSpace(t *testing.T) {
	const capacity = 1 << 30
	for _, short := range []string{"", "h", diskA} {
		fs, budget, trimmed := vfs.NewMemFS(1), new(Budget), false
		fs.SetCapacity(capacity)
		world := sim.NewWorld(1, sim.Options{})
		world.AddNode("h", fs, 1, func(rt runtime.Runtime) error {
			dir, err := datadir.Open(rt.FS(), strings.NewReader(strings.Repeat("random", 100)), true)
			require.NoError(t, err)
			_, err = dir.FS.Create(datadir.IdentityFile(false))
			require.NoError(t, err)
			for _, id := range []string{"h", diskA} {
				cfg := Config{
					ID: id, MetadataOnly: id == "h", Device: runtime.DataDevice(rt), FS: rt.FS(), Budget: budget,
					WorkerPath: "worker", ReportEvery: time.Second, ReserveBytes: 1 << 20,
					KeepBallast: func(int64) int64 { return 0 },
				}
				if id == short {
					cfg.ReserveBytes = capacity
				}
				cfg.Volumes, _, err = volume.Open(dir.FS, volume.Options{})
				require.NoError(t, err)
				_, err = rt.SpawnRoot(messages.DiskPath(id), func() runtime.Actor { return New(cfg) })
				require.NoError(t, err)
			}
			_, err = rt.SpawnRoot(messages.LogPath, func() runtime.Actor {
				return actorFunc(func(_ *runtime.Context, msg any) {
					_, trim := msg.(*messages.TrimMetadata)
					trimmed = trimmed || trim
				})
			})
			return err
		})
		world.Run(5 * time.Second)
		require.Equal(t, short != "", trimmed, "short of space: %q", short)
	}
}
