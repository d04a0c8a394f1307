package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/messages"
)

func TestStory_ALoneVoterReadsNothingOldWhileItsCatalogReplaysTheLog(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 940, Nodes: 1, Still: true})
	p.host.tune = func(opt *actors.Options) { opt.SnapshotEveryBytes = 1 << 30 }
	p.host.turnOff(true)
	p.host.turnOn()
	p.waitReady()
	p.putMany("earlier", 300) // more than the catalog applies in a row
	require.Nil(t, p.put("/b", "b", nil).Error)
	applied := p.host.catalog.Applied()
	p.inside().send(messages.CatalogPath, &messages.RebuildIndex{Cause: "test"})
	require.True(t, p.story.world.RunUntil(func() bool {
		return p.host.catalog == nil || p.host.catalog.Applied() < applied
	}, time.Second))
	require.Equal(t, "b", p.value("/b"), "stale read")
}
