package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestStory_CompactionMovesNoContentThroughTheMaster(t *testing.T) {
	var content, orders int // messages with content to or from the master's node; orders that have left it
	p := newProbeOf(t, Params{Seed: 1, Nodes: 5, NoArchive: true})
	p.story.world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
	master := p.story.master()
	require.NotEqual(t, master, p.host, "the client's content must not pass the master either")
	p.story.world.Tap(func(from, to model.NodeID, message string, bytes int) {
		if (from == master.name || to == master.name) && bytes >= compactionBody &&
			(message == "tiercel.v1.ReadExtentReply" || message == "tiercel.v1.AppendRecords") {
			content++
		}
		if message == "tiercel.v1.CopyRecord" {
			orders++
		}
	})
	kept := make(map[string]string)
	p.fill(80, model.TierRebuildable, kept) // they go to the two hard disks
	require.False(t, p.compacted())
	require.True(t, p.story.world.RunUntil(p.compacted, 2*time.Minute), "%v", p.volumes())
	require.Equal(t, master, p.story.master())
	for _, v := range master.data.Volumes.States() {
		require.NotEqual(t, model.TierRebuildable, v.Tier, "the master holds a copy")
	}
	p.checkKept(kept)
	assert.Zero(t, content, "content passed through the master")
	assert.Positive(t, orders)
}
