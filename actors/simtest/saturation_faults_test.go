package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// count returns a counter of the bytes that are sent in messages of a type from now on.
func (c *saturated) count(name string) *int {
	total := new(int)
	c.story.world.Tap(func(_, _ model.NodeID, message string, bytes int) {
		if message == "tiercel.v1."+name {
			*total += bytes
		}
	})
	return total
}

// holdersOf returns the members of the volume that has a file, the primary first.
func (c *saturated) holdersOf(path string) (hosts []*host) {
	r := ask[*messages.StatReply](c.probe, gatewayPath,
		&messages.Stat{Header: c.header(), Tenant: clientTenant, Path: path, WithVolumes: true})
	for _, m := range r.Volumes[0].Members {
		hosts = append(hosts, c.story.hostOf(m.Disk))
	}
	return hosts
}

func TestStory_AFrozenFollowerIsFoundQuicklyOnAFullLink(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4110, Nodes: 3, Still: true}, 64<<20)
	s := c.story
	var follower *host
	s.world.Tap(func(_, to model.NodeID, message string, bytes int) {
		if message == "tiercel.v1.ReplicateRecords" && bytes > 1<<20 && to != s.master().name {
			follower = s.hostOf(string(to))
		}
	})
	c.write(s.master().number-1, model.TierCritical, 4<<20)
	require.True(t, s.world.RunUntil(func() bool { return follower != nil }, time.Minute))
	s.world.Run(3 * time.Second)
	require.Empty(t, s.bad)
	follower.node.Pause(time.Hour)
	require.True(t, s.world.RunUntil(func() bool { return len(s.bad) > 0 }, 2*time.Second), "it is not suspected")
	assert.Contains(t, s.bad[0], string(follower.name))
}

// The nodes share a machine that stalls, and get the CPU back one after the other.
func TestStory_StarvedNodesDoNotSuspectEachOther(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4116, Nodes: 3, Still: true}, 64<<20)
	s := c.story
	for range 12 {
		for i := range s.hosts {
			c.write(i, model.TierCritical, 128<<10)
		}
		s.world.Run(s.duration(300*time.Millisecond, 400*time.Millisecond))
		for _, h := range s.hosts {
			h.node.Pause(s.duration(1600*time.Millisecond, 1800*time.Millisecond))
		}
		c.await()
	}
	c.finish()
}

func TestStory_AnAbandonedWriteStopsItsTransfer(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4111, Nodes: 3, Still: true}, 64<<20)
	ssd := slices.IndexFunc(c.story.hosts, func(h *host) bool { return diskTypes[h.number%3] == "nvme" })
	before, linkTests := c.sent(), c.count("Padding")
	c.write(ssd, model.Tier(3), 4<<20) // goes to the HDD
	c.story.world.Run(time.Second)
	require.Greater(t, c.sent()-before, int64(linkRate/2))
	c.clients[ssd].send(gatewayPath, &messages.Abandon{Request: c.next})
	c.story.world.Run(10 * time.Second)
	assert.Less(t, c.sent()-before, int64(2*linkRate+*linkTests))
	assert.Empty(t, c.value(c.files[0]))
}

func TestStory_APrimaryDropsAbandonedWritesFromItsQueue(t *testing.T) {
	const size, writes = 8 << 20, 8 // a primary writes 32 MiB ahead of its followers
	c := newSaturated(t, Params{Seed: 4115, Nodes: 3, Still: true}, 64<<20)
	ssd := slices.IndexFunc(c.story.hosts, func(h *host) bool { return diskTypes[h.number%3] == "nvme" })
	replicated := c.count("ReplicateRecords")
	for range writes {
		c.write(ssd, model.TierCritical, size)
		c.story.world.Run(time.Second)
		c.clients[ssd].send(gatewayPath, &messages.Abandon{Request: c.next})
	}
	c.story.world.Run(time.Second)
	before := *replicated
	require.Greater(t, before, 2*3*size, "the entry node is not the primary")
	require.Less(t, before, 2*(writes-1)*size, "no write is queued")
	for _, h := range c.story.hosts {
		h.node.SetBandwidth(size)
	}
	c.story.world.Run(15 * time.Second)
	assert.Less(t, *replicated-before, size)
}

func TestStory_RepairOverFullLinksFetchesEachByteOnce(t *testing.T) {
	const size = 3 << 20
	c := newSaturated(t, Params{Seed: 4112, Nodes: 4, Still: true}, 64<<20)
	c.write(0, model.TierCritical, size)
	c.await()
	s, fetched := c.story, c.count("ReadVolumeReply")
	holders := c.holdersOf(c.files[0])
	c.host, c.load.on = s.master(), false
	lost := holders[slices.IndexFunc(holders, func(h *host) bool { return h != c.host })]
	lost.turnOff(false)
	require.True(t, s.world.RunUntil(func() bool { return *fetched > size/8 }, time.Minute))
	for _, h := range s.hosts {
		if h != lost {
			c.write(h.number-1, model.TierCritical, size)
		}
	}
	c.await()
	s.world.Run(20 * time.Second)
	holders = c.holdersOf(c.files[0])
	assert.Len(t, slices.DeleteFunc(holders, func(h *host) bool { return h == lost }), 3)
	assert.InEpsilon(t, size, *fetched, 0.1)
}

func TestStory_CompactionOverSlowLinksCopiesARecordOnce(t *testing.T) {
	const size = 6 << 20 // takes 20 s
	c := newSaturated(t, Params{Seed: 4113, Nodes: 3}, 64<<20)
	volumeOf := func(path string) uint64 {
		return ask[*messages.StatReply](c.probe, gatewayPath,
			&messages.Stat{Header: c.header(), Tenant: clientTenant, Path: path}).Row.Extents[0].Volume
	}
	for shared := 0; shared < 3; {
		c.write(0, model.TierCritical, size)
		c.await()
		if volumeOf(c.files[len(c.files)-1]) == volumeOf(c.files[0]) {
			shared++
		}
	}
	old, copied := volumeOf(c.files[0]), c.count("ReplicateRecords")
	for _, path := range c.files[1:] {
		c.remove(path)
	}
	c.story.world.Run(time.Minute)
	assert.NotEqual(t, old, volumeOf(c.files[0]))
	assert.InEpsilon(t, 2*size, *copied, 0.1)
	assert.Equal(t, c.files[0], c.value(c.files[0]))
}

func TestStory_ASnapshotCrossesASlowLinkOnce(t *testing.T) {
	c := newProbeOf(t, Params{Seed: 4114, Nodes: 3, Still: true, NoArchive: true})
	s := c.story
	s.world.Run(40 * heartbeatInterval)
	c.host = s.master()
	behind := s.hosts[c.host.number%3]
	behind.turnOff(false)
	for n := range 600 {
		c.sendPut(fmt.Sprintf("/models/%x/%x", blob(fmt.Sprint(n), 100), blob(fmt.Sprint(n), 99)), "v")
		s.world.Run(20 * time.Millisecond)
	}
	var pieces []int // sizes; a newer snapshot has another
	s.world.Tap(func(_, _ model.NodeID, message string, bytes int) {
		if message == "tiercel.v1.FetchSnapshotReply" {
			assert.NotContains(t, pieces, bytes, "a piece was sent again")
			pieces = append(pieces, bytes)
		}
	})
	applied := c.host.catalog.Applied()
	behind.node.SetBandwidth(linkRate / 12)
	behind.turnOn()
	require.True(t, s.world.RunUntil(func() bool {
		return behind.catalog != nil && behind.catalog.Applied() >= applied
	}, time.Minute))
	assert.Greater(t, slices.Max(pieces), 3*linkRate/12, "the snapshot is too small for this test")
}
