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
	const volumes, movable = 3000, 2500
	d := newDump(t, 0)
	open := d.Status.Volumes[1]
	d.Status.Volumes, d.Status.Cluster.Settings.CompactDeadShare = nil, rules.DefaultDeadShare
	for id := uint64(10); id < 10+volumes; id++ {
		row := &messages.VolumeRow{
			Id: id, Tier: 2, State: messages.VolumeState_SEALED, SealedEnd: 1 << 30, LiveBytes: 1 << 20,
			Members: []*messages.VolumeMember{{Node: "w-1"}},
		}
		if id == movable { // the others have more dead content, but no verified copy
			row.LiveBytes, row.Members[0].Verified = 1<<29, true
		}
		d.Status.Volumes = append(d.Status.Volumes, row)
	}
	c := New(d.cfg)
	d.Start("m", "compactor", func() runtime.Actor { return c })
	d.World.Run(compactEvery + time.Second)
	require.Len(t, c.space.Rows, volumes, "new rows are all planned for")
	require.Empty(t, d.Logged, "no volume could take the content")

	d.Status.Volumes, d.Status.Changes = []*messages.VolumeRow{open}, &messages.VolumeChanges{Continues: true}
	for range volumes/rules.Candidates + 1 {
		d.World.Run(compactEvery)
		assert.LessOrEqual(t, len(c.space.Rows), 2*rules.Candidates+1)
	}
	require.NotEmpty(t, d.Logged, "a postponed volume never gets its turn")
	assert.EqualValues(t, movable, d.Logged[0].GetRetireVolume().GetVolume())
}
