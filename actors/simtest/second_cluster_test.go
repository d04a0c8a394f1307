package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/bootstrap"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// startStandalone starts a node without --join on an empty disk, at the address of a stopped host. The node is
// isolated, and is not part of the story's cluster.
func (p *probe) startStandalone(stopped *host, randomPort bool) *probe {
	s, address := p.story, stopped.node.Address()
	stopped.node.Move(s.freshAddress())
	h := &host{story: s, number: 1, name: "standalone", tune: func(o *actors.Options) {
		o.Join, o.RandomPort = nil, randomPort
	}}
	h.node = s.world.AddNodeAt(address, h.name, vfs.NewMemFS(1), 1, h.boot)
	for _, other := range s.hosts {
		s.world.Partition(h.name, other.name)
	}
	p.host = h
	p.waitReady()
	return p
}

func (p *probe) hasAddressConflict() (state string, warned bool) {
	s := ask[*messages.ClusterStatusReply](p, gatewayPath, &messages.ClusterStatus{Header: p.header()})
	return s.State, slices.ContainsFunc(s.Warnings, func(w *messages.Warning) bool {
		return w.Code == warning.AddressConflict.Code
	})
}

func TestStory_AStandaloneNodeOnAnEmptyDiskStopsWhenItsClusterCalls(t *testing.T) {
	for _, nodes := range []int{2, 3} { // of two nodes the other one has no master
		p := newClusterProbe(t, 830, nodes)
		w := p.story.world
		p.story.hosts[0].turnOff(false)
		w.Run(3 * time.Second)
		standalone := p.startStandalone(p.story.hosts[0], false).host
		require.Nil(t, p.put("/models/early", "before the first call", nil).Error)
		w.HealAll()
		stopped := func() bool { return !standalone.node.Up() }
		require.True(t, w.RunUntil(stopped, 5*time.Second), "%d nodes: it serves a second store", nodes)
		assert.Equal(t, model.CodeConflict, model.CodeOf(standalone.node.Halted()))

		w.Isolate(standalone.name)
		standalone.node.Restart()
		require.True(t, w.RunUntil(stopped, time.Second), "a restart serves the second store again")
		assert.False(t, standalone.ready)

		w.HealAll()
		standalone.node.Move(p.story.freshAddress())
		standalone.node.Restart()
		p.waitReady()
		stat := &messages.Stat{Header: p.header(), Tenant: clientTenant, Path: "/models/early"}
		assert.NotNil(t, ask[*messages.StatReply](p, gatewayPath, stat).Row, "its files are readable elsewhere")
		assert.True(t, p.story.hosts[1].node.Up())
	}
}

func TestStory_AnEstablishedNodeOnlyWarnsWhenAnotherClusterCalls(t *testing.T) {
	p := newClusterProbe(t, 831, 3)
	w := p.story.world
	p.story.hosts[0].turnOff(false)
	p.startStandalone(p.story.hosts[0], false)
	require.Nil(t, p.put("/models/a", "real data", nil).Error)
	w.Run(bootstrap.NewFor)
	w.HealAll()
	w.Run(5 * time.Second)
	require.True(t, p.host.node.Up(), "a caller stopped a cluster with data")
	state, warned := p.hasAddressConflict()
	assert.True(t, warned, "no warning")
	assert.Equal(t, "degraded", state)

	for _, h := range p.story.hosts {
		h.turnOff(false)
	}
	w.Run(6 * time.Minute)
	_, warned = p.hasAddressConflict()
	assert.False(t, warned, "the calls have ended")
}

func TestStory_ANewClusterMayUseAnAddressThatIsFree(t *testing.T) {
	for _, why := range []string{"the worker was removed", "the system chose the port"} {
		p := newClusterProbe(t, 832, 4)
		w, old := p.story.world, p.story.hosts[3]
		old.turnOff(false)
		w.Run(10 * time.Second)
		if p.host = p.story.master(); why == "the worker was removed" {
			require.Nil(t, ask[*messages.RemoveNodeReply](p, gatewayPath,
				&messages.RemoveNode{Header: p.header(), Node: string(old.name), Forced: true}).Error)
		}
		p.startStandalone(old, why == "the system chose the port")
		w.HealAll()
		w.Run(5 * time.Second)
		require.NotZero(t, p.host.node.Counters().Misdirected.Load(), why)
		require.True(t, p.host.node.Up(), "stopped although %s", why)
		_, warned := p.hasAddressConflict()
		assert.False(t, warned, why)
	}
}
