package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/messages"
	"tiercel/store/datadir"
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
	inside := p.inside()
	inside.send(messages.CatalogPath, &messages.RebuildIndex{Cause: "test"})
	require.True(t, p.story.world.RunUntil(func() bool {
		return p.host.catalog == nil || p.host.catalog.Applied() < applied
	}, time.Second))
	require.Equal(t, "b", p.value("/b"), "stale read")

	inside.send(messages.CatalogPath, &messages.RebuildIndex{Cause: "test"})
	replaying := false
	require.True(t, p.story.world.RunUntil(func() bool {
		direct := p.host.data.Lookups.Stat(&messages.Stat{Tenant: clientTenant, Path: "/b"})
		require.Nil(t, direct.GetError(), "stale direct read")
		replaying = replaying || direct == nil
		return replaying && direct != nil
	}, time.Minute))
}

func TestStory_ALoneVoterReadsAfterItRebuiltAnIndexThatWasAheadOfItsLog(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 930, Nodes: 2, Still: true, StoredIndex: true})
	master, standby := p.story.master(), p.story.standby()
	p.host = master
	master.tune = func(opt *actors.Options) { opt.SnapshotEveryBytes = 1 << 30 }
	master.turnOff(true) // every second boot loses what the index has not flushed
	master.turnOn()
	p.waitReady()
	p.story.world.Run(3 * time.Second)
	before := p.putMany("before", 10)
	p.story.world.Run(time.Second)
	old := master.copyDisk()
	p.putMany("after", 100)
	standby.turnOff(false)
	master.turnOff(false)
	require.NoError(t, master.putBack(old.disk, "log", "snapshots"))
	require.NoError(t, datadir.LogMark{}.CopyTo(master.node.FS())) // with the mark, it would not lead alone
	p.story.watch = newWatched()
	master.turnOn()
	p.waitReady()
	p.story.world.Run(10 * time.Second)
	require.Greater(t, master.data.Lookups.Published(), master.catalog.Applied(), "no index was ahead")
	r := ask[*messages.StatReply](p, gatewayPath,
		&messages.Stat{Header: p.header(), Tenant: clientTenant, Path: before[0]})
	require.Nil(t, r.Error)
}

func TestStory_AFollowerThatIsCutOffAnswersNoDirectLookup(t *testing.T) {
	p := newClusterProbe(t, 941, 3)
	p.host = p.story.master()
	follower := p.story.other(p.host)
	require.Nil(t, p.put("/models/a", "before", nil).Error)
	p.story.world.Run(time.Second)
	for _, h := range p.story.hosts {
		if h != follower {
			p.story.world.Partition(h.name, follower.name)
		}
	}
	require.Nil(t, p.put("/models/a", "after", nil).Error)
	require.Nil(t, follower.data.Lookups.Stat(&messages.Stat{Tenant: clientTenant, Path: "/models/a"}), "stale read")
}
