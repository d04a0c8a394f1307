package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestStory_LargeWritesCrossTheNetworkOnceForEachFollower(t *testing.T) {
	const size = 1 << 20
	for _, nodes := range []int{3, 6} {
		c := newSaturated(t, Params{Seed: 4600, Nodes: nodes, Still: true, Alike: true}, 64<<20)
		received := make(map[model.NodeID]int)
		c.story.world.Tap(func(_, to model.NodeID, message string, bytes int) {
			if bytes >= size && message != "tiercel.v1.Padding" { // links as slow as these are tested
				received[to] += bytes / size
			}
		})
		for node := range nodes {
			c.write(node, model.TierCritical, size)
		}
		c.finish()
		for _, h := range c.story.hosts {
			assert.Equal(t, 2, received[h.name], "%s of %d", h.name, nodes)
		}
	}
}

func TestStory_AVolumeThatFillsUpLosesNoWriteInFlight(t *testing.T) {
	for _, size := range []int{200 << 10, 400 << 10} { // small and large writes
		for _, tier := range []model.Tier{model.TierCritical, model.TierImportant} {
			c := newSaturated(t, Params{Seed: 4601, Nodes: 3, Still: true, Alike: true}, 1<<20)
			for range 8 << 20 / size {
				c.write(0, tier, size)
				c.story.world.Run(20 * time.Millisecond)
			}
			c.finish()
			c.story.world.Run(5 * time.Second)
			for _, row := range c.catalogRows() {
				if row.State == messages.VolumeState_OPEN {
					assert.Less(t, row.CommittedEnd, uint64(1<<20), "the full volume %d stays open", row.Id)
				}
			}
		}
	}
}

func TestStory_SmallWritesOvertakeLargeOnes(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4602, Nodes: 3, Still: true, Alike: true}, 64<<20)
	for node := range 3 {
		c.write(node, model.TierCritical, 3<<20)
	}
	c.story.world.Run(time.Second)
	for n := range 6 {
		require.Nil(t, c.put(fmt.Sprint("/models/", n), fmt.Sprint("small ", n), nil).Error)
	}
	for _, path := range c.files {
		assert.Empty(t, c.value(path), "it is still in flight")
	}
	c.finish()
}
