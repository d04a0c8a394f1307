package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// The old path is written out, because released nodes cannot follow a change of a constant.
func TestStory_OlderNodesAndNewerOnesReachEachOthersRepair(t *testing.T) {
	const old = "node/master/foreman"
	p := newClusterProbe(t, 3, 3)
	p.story.world.Run(10 * time.Second) // the best candidate becomes master
	master, replies := p.story.master(), 0
	asker, err := p.rt.SpawnRoot("asker", func() runtime.Actor {
		return hearing(func(ctx *runtime.Context, msg any) {
			switch m := msg.(type) {
			case *messages.ListJobs:
				ctx.Request(ctx.Runtime().Peer(master.name, old), m)
			case *messages.ListJobsReply:
				replies++
			}
		})
	})
	require.NoError(t, err)
	for round, fails := range []string{"nobody", messages.RepairPath, messages.MasterPath} {
		master.node.Fail(fails)
		p.story.world.Run(2 * time.Second)
		p.rt.(runtime.Host).System().Root.Send(asker, &messages.ListJobs{Header: &messages.Header{}})
		p.story.world.Run(time.Second)
		assert.Equal(t, round+1, replies, "after a failure of %s", fails)
	}
	for _, h := range p.story.hosts {
		if h != master {
			assert.Equal(t, old, h.node.Runtime().Master(messages.RepairPath).Id)
		}
	}
	assert.NotContains(t, master.node.Actors(), old)
}
