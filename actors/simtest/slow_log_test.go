package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestStory_RetriesOfCommandsInFlightDoNotEnterTheLog(t *testing.T) {
	const files = 100
	p := newProbeOf(t, Params{Seed: 4800, Nodes: 1, Still: true, NoArchive: true})
	master := p.story.master()
	before := master.catalog.Applied()
	for n := range files {
		p.sendTier(fmt.Sprint("/models/", n), fmt.Sprint(n), model.TierCritical)
	}
	master.node.Stall(messages.CatalogPath, 10*time.Second)
	p.answered(files)
	p.story.world.Run(time.Second)
	assert.Less(t, master.catalog.Applied()-before, uint64(files*3/2))
	assert.Empty(t, p.story.bad)
}
