package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/volume"
)

func TestStory_ATruncatedMemberOfAnOpenVolumeIsRebuiltInPlace(t *testing.T) {
	for _, tc := range []struct {
		name      string
		member    int
		keptBytes int64
		removed   bool
	}{
		{name: "emptied primary"},
		{name: "emptied follower", member: 1},
		{name: "emptied and removed", member: 2, removed: true},
		{name: "cut in the header", member: 1, keptBytes: volume.DataStart - 1},
		{name: "cut in a record", keptBytes: volume.DataStart + 500},
	} {
		for _, coded := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, coded %v", tc.name, coded), func(t *testing.T) {
				var p *probe // has no spare host
				if coded {
					p = newCodedProbe(t, 4390, 4, "/models/", model.SchemeOf(2, 2))
				} else {
					p = newProbeOf(t, Params{Seed: 4390, Nodes: 3, Still: true, Alike: true})
				}
				put := p.large("/models/a", "value of /models/a", 4000)
				extent, h := put.Row.Extents[0], p.story.hostOf(put.Volumes[0].Members[tc.member].Disk)
				f, err := h.node.FS().Open(volumeFileOf(extent))
				require.NoError(t, err)
				require.NoError(t, f.Truncate(tc.keptBytes))
				require.NoError(t, f.Close())
				if tc.removed {
					require.NoError(t, h.node.FS().Remove(volumeFileOf(extent)))
				}

				var state volume.State
				rebuilt := p.story.world.RunUntil(func() bool {
					state, _ = h.data.Volumes.State(model.VolumeID(extent.Volume))
					return state.Sealed && state.Damage == "" && state.End >= extent.Offset+extent.RecordBytes
				}, time.Minute)
				require.True(t, rebuilt, "%+v", state)
				p.wholeAgain("after the truncation")
				p.requireThere([]string{"/models/a"})
			})
		}
	}
}
