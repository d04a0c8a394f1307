package compaction

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestPass_SkipsAVolumeForWhichNoTargetOpens(t *testing.T) {
	d := newDump(t, 30)
	for _, n := range d.left {
		n.Extent.BodyBytes = passBytes // one move at a time
	}
	d.refused = make(map[uint64]bool)
	d.compact(10 * targetOpenTimeout)
	assert.Greater(t, len(d.refused), 1)
	assert.Len(t, d.refused, d.walks, "each pass waits for only one record")

	d.refused = nil
	d.World.Run(3 * time.Minute)
	assert.Empty(t, d.left)
}

// A download or a backup can hold the last room of a disk. When it ends, compaction must not rest for longer than a
// write waits for that room.
func TestPass_BeginsAgainWhenADropMakesRoomOnAShortDisk(t *testing.T) {
	d := newDump(t, 3)
	d.report = &messages.CapacityReport{TotalBytes: 1 << 30, FreeBytes: 64 << 20}
	d.refused = make(map[uint64]bool)
	d.compact(3 * maxBackoff)
	walks := d.walks
	d.World.RunUntil(func() bool { return d.walks > walks }, 2*maxBackoff)
	d.World.Run(2 * targetOpenTimeout) // that pass has failed, and the longest pause has begun
	require.Len(t, d.left, 3)

	d.refused = nil
	d.Status.Volumes = slices.Insert(d.Status.Volumes, 1, &messages.VolumeRow{
		Id: 2, Tier: 2, State: messages.VolumeState_RETIRING, RetiredAt: 3, Generation: 1, SealedEnd: 9000,
		Members: []*messages.VolumeMember{{Disk: "w-1", ReplicaGen: 13, Verified: true}},
	})
	d.World.Run(10 * time.Second)
	assert.Empty(t, d.left)
}
