package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"

	rules "tiercel/cluster/catalog"
	"tiercel/messages"
)

// evenVolumes has the volumes with an even id, on a node that is unreachable.
type evenVolumes struct {
	*rules.ViewReader
	lookups int
}

func (v *evenVolumes) Volume(id uint64) (*messages.VolumeRow, bool) {
	v.lookups++
	return &messages.VolumeRow{Id: id, Members: []*messages.VolumeMember{{Disk: "n"}}}, id%2 == 0
}

func (*evenVolumes) Worker(string) (*messages.WorkerRow, bool) {
	return &messages.WorkerRow{State: messages.WorkerState_UNREACHABLE, Host: "h"}, true
}

func TestPlacement_TheCacheGivesWhatALookupGives(t *testing.T) {
	var known placementCache
	cat, sameSlot := &evenVolumes{}, uint64(2+len(known))
	for _, step := range []struct {
		volumes []uint64
		lookups int
	}{
		{[]uint64{2}, 1}, {[]uint64{2}, 0}, {[]uint64{2, 4}, 2}, {nil, 0},
		{[]uint64{sameSlot}, 1}, {[]uint64{2}, 1}, {[]uint64{3}, 1}, {[]uint64{3}, 1},
	} {
		var extents []*messages.Extent
		for _, id := range step.volumes {
			extents = append(extents, &messages.Extent{Volume: id})
		}
		want := files{cat}.placementOf(extents, nil)
		cat.lookups = 0
		require.Equal(t, want, files{cat}.placementOf(extents, &known), step.volumes)
		require.Equal(t, step.lookups, cat.lookups, step.volumes)
	}
}
