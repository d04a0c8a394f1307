package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// readRig writes through the master, and reads through another node.
type readRig struct {
	*probe
	master, reader *host
	remoteLookups  int // that other nodes have answered for the reader
}

// newReadRig stores the files /0 to /19, and chooses a reader with or without a catalog.
func newReadRig(t *testing.T, params Params, withCatalog bool) *readRig {
	params.Still = true
	r := &readRig{probe: newProbeOf(t, params)}
	r.story.world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
	r.master = r.story.master()
	for _, h := range r.story.hosts {
		if h != r.master && slices.Contains(r.story.holders(), h) == withCatalog {
			r.reader = h
		}
	}
	require.NotNil(t, r.reader)
	for i := range 20 {
		require.Nil(t, r.put(fmt.Sprint("/", i), fmt.Sprint("value ", i), nil).Error)
	}
	r.story.world.Tap(func(_, to model.NodeID, message string, _ int) {
		if to == r.reader.name && message == "tiercel.v1.LookupReply" {
			r.remoteLookups++
		}
	})
	return r
}

// deleteAndRead checks that the reader sees a deletion as soon as it is acknowledged, and returns how long it took.
func (r *readRig) deleteAndRead(file int) time.Duration {
	path := fmt.Sprint("/", file)
	r.host = r.master
	require.Nil(r.t, ask[*messages.MutationReply](r.probe, gatewayPath,
		&messages.Delete{Header: r.header(), Tenant: clientTenant, Path: path}).Error)
	r.host = r.reader
	began := r.story.world.Elapsed()
	reply := ask[*messages.StatReply](r.probe, gatewayPath,
		&messages.Stat{Header: r.header(), Tenant: clientTenant, Path: path})
	require.Equal(r.t, "not_found", reply.Error.GetCode(), "stale read of %s", path)
	return r.story.world.Elapsed() - began
}

func TestStory_AFollowerReadsItsOwnCatalogAtTheReadIndex(t *testing.T) {
	for _, params := range []Params{{Seed: 1, Nodes: 3}, {Seed: 2, Nodes: 3, NoFailover: true}} {
		r := newReadRig(t, params, true)
		r.reader.node.SlowDisk(8*time.Millisecond, time.Minute) // it applies each entry after the acknowledgement
		for i := range 10 {
			r.deleteAndRead(i)
			assert.Equal(t, fmt.Sprint("value ", 10+i), r.value(fmt.Sprint("/", 10+i)))
		}
		assert.Zero(t, r.remoteLookups, "the master's catalog got lookups (%+v)", params)
	}
}

func TestStory_AFollowerWhoseCatalogStallsAsksTheMasterUntilItHasCaughtUp(t *testing.T) {
	r := newReadRig(t, Params{Seed: 3, Nodes: 3}, true)
	r.reader.node.HangDisk(3 * time.Second)
	assert.Less(t, r.deleteAndRead(0), 100*time.Millisecond)
	for i := 1; i < 10; i++ {
		assert.Less(t, r.deleteAndRead(i), 25*time.Millisecond, "only the first read waits for the local catalog")
		r.story.world.Run(250 * time.Millisecond)
	}
	assert.Equal(t, 10, r.remoteLookups)

	r.story.world.Run(5 * time.Second)
	r.deleteAndRead(10) // starts a probe
	r.story.world.Run(100 * time.Millisecond)
	r.remoteLookups = 0
	r.deleteAndRead(11)
	assert.Zero(t, r.remoteLookups, "it has caught up")
}

func TestStory_ANodeWithoutACatalogSharesItsLookupsAmongTheFollowers(t *testing.T) {
	r := newReadRig(t, Params{Seed: 4, Nodes: 4}, false)
	answered := map[model.NodeID]int{}
	r.story.world.Tap(func(from, to model.NodeID, message string, _ int) {
		if to == r.reader.name && message == "tiercel.v1.LookupReply" {
			answered[from]++
		}
	})
	for i := range 15 {
		if lagging := r.story.holders()[i%3]; i > 2 && lagging != r.master {
			lagging.node.SlowDisk(8*time.Millisecond, time.Second/2) // a probe finds lookups that wait for it
		}
		assert.Less(t, r.deleteAndRead(i), 45*time.Millisecond)
		r.story.world.Run(time.Second)
	}
	assert.Len(t, answered, 3)
	assert.LessOrEqual(t, answered[r.master.name], 2, "until a follower has passed a probe")

	for _, h := range r.story.holders() {
		if h != r.master {
			r.story.world.Partition(h.name, r.reader.name)
		}
	}
	assert.Less(t, r.deleteAndRead(15), 150*time.Millisecond)
	assert.Less(t, r.deleteAndRead(16), 100*time.Millisecond, "only one read waits for a follower's catalog")
}

func TestStory_ACatalogRefusesTheReadIndexOfAnotherLog(t *testing.T) {
	p := newProbe(t, 5)
	answers := func(change func(*messages.ClusterRow)) bool {
		master := proto.CloneOf(p.host.catalog.Cluster())
		change(master)
		lookup := &messages.Lookup{Header: p.header(), MinApplied: 1, ConfirmedBy: master}
		return ask[*messages.LookupReply](p, messages.CatalogPath, lookup).Applied != 0
	}
	assert.True(t, answers(func(*messages.ClusterRow) {}))
	assert.False(t, answers(func(m *messages.ClusterRow) { m.Term++ }), "a later term")
	assert.False(t, answers(func(m *messages.ClusterRow) { m.Generation++ }), "a takeover")
	assert.False(t, answers(func(m *messages.ClusterRow) { m.Master = "other" }), "a forgotten term")
	assert.False(t, answers(func(m *messages.ClusterRow) { m.MasterSinceUnixMs++ }), "a restored master")
}

// stat reads the row of a file through a node, and returns how long that took.
func (r *readRig) stat(on *host) time.Duration {
	r.host = on
	began := r.story.world.Elapsed()
	reply := ask[*messages.StatReply](r.probe, gatewayPath,
		&messages.Stat{Header: r.header(), Tenant: clientTenant, Path: "/19"})
	require.Nil(r.t, reply.Error)
	require.False(r.t, reply.Unchecked)
	return r.story.world.Elapsed() - began
}

func TestStory_ALookupTakesOneRoundTripOnEveryNode(t *testing.T) {
	const oneWay = 20 * time.Millisecond
	for _, nodes := range []int{4, 8} {
		r := newReadRig(t, Params{Seed: 5, Nodes: nodes}, false)
		for _, a := range r.story.hosts {
			for _, b := range r.story.hosts {
				r.story.world.SetDelay(a.name, b.name, sim.Span{Min: oneWay, Max: oneWay})
			}
		}
		for _, h := range r.story.hosts {
			r.stat(h)     // learns the voters, and whether it has a catalog
			for range 3 { // distant followers fail their probes
				assert.Less(t, r.stat(h), 3*oneWay, "%s of %d nodes", h.name, nodes)
				r.story.world.Run(time.Second)
			}
		}
	}
}

func TestStory_ALookupDoesNotWaitForTheSyncOfTheLog(t *testing.T) {
	r := newReadRig(t, Params{Seed: 6, Nodes: 4}, false)
	r.story.world.Run(time.Second)
	for _, h := range r.story.hosts {
		h.node.SlowDisk(500*time.Millisecond, time.Minute)
	}
	r.send(gatewayPath, &messages.Delete{Header: r.header(), Tenant: clientTenant, Path: "/0"})
	r.story.world.Run(20 * time.Millisecond)
	for _, h := range r.story.hosts {
		assert.Less(t, r.stat(h), 100*time.Millisecond, "%s", h.name)
	}
}

func TestStory_ANodeThatReachesOnlyTheMasterStillLooksUpFiles(t *testing.T) {
	r := newReadRig(t, Params{Seed: 7, Nodes: 4}, false)
	for _, h := range r.story.holders() {
		if h != r.master {
			r.story.world.Partition(h.name, r.reader.name)
		}
	}
	for i := range 5 {
		assert.Less(t, r.deleteAndRead(i), 100*time.Millisecond)
	}
}
