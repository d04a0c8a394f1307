package compaction

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/messages"
)

func TestCompactor_PlansForAPartOfALargeBacklogAndOverlooksNoVolume(t *testing.T) {
	const volumes, deadest = 3000, 2500
	d := newDump(t, 0)
	open := d.Status.Volumes[1]
	d.Status.Volumes, d.Status.Cluster.Settings.CompactDeadShare = nil, rules.DefaultDeadShare
	for id := uint64(10); id < 10+volumes; id++ {
		row := &messages.VolumeRow{
			Id: id, Tier: 2, State: messages.VolumeState_SEALED, SealedEnd: 1 << 30, LiveBytes: 1 << 20,
			Members: []*messages.VolumeMember{{Disk: "w-1", Verified: true}},
		}
		if id == deadest {
			row.LiveBytes = 1
		}
		d.Status.Volumes = append(d.Status.Volumes, row)
	}
	c := New(d.cfg)
	d.Start("m", "compactor", func() runtime.Actor { return c })
	d.World.Run(compactEvery.Default + time.Second)
	require.Len(t, c.space.Rows, volumes, "new rows are all planned for")
	require.Empty(t, d.Logged, "no volume could take the content")

	d.Status.Volumes, d.Status.Changes = []*messages.VolumeRow{open}, &messages.VolumeChanges{Continues: true}
	planned := make(map[uint64]bool)
	for range volumes/rules.Resumed + 1 {
		d.World.Run(compactEvery.Default)
		assert.LessOrEqual(t, len(c.space.Rows), rules.Candidates+rules.Resumed+1)
		for _, row := range c.space.Rows {
			planned[row.Id] = true
		}
	}
	assert.Len(t, planned, volumes+1, "a postponed volume never gets its turn")
	require.NotEmpty(t, d.Logged)
	assert.EqualValues(t, deadest, d.Logged[0].GetRetireVolume().GetVolume())
}
