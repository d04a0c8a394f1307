package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime/sim"
	"tiercel/store/datadir"
)

func TestStory_AClusterHasAMasterAgainAfterItsNodesCameBackWithOtherAddresses(t *testing.T) {
	for _, c := range []struct {
		what  string
		nodes int
		moved []int // positions; the others run on
		swap  bool
		join  func(s *story, h *host) []string // nil: the addresses or names of all others
	}{
		{what: "all of three", nodes: 3, moved: []int{0, 1, 2}},
		{what: "two of three", nodes: 3, moved: []int{0, 1}},
		{what: "the other two of three", nodes: 3, moved: []int{1, 2}},
		{what: "two swap", nodes: 3, moved: []int{0, 2}, swap: true},
		{what: "all change places", nodes: 5, moved: []int{0, 1, 2, 3, 4}, swap: true},
		{what: "voters and workers, who know one node that runs on", nodes: 7, moved: []int{0, 1, 2, 3, 4, 5},
			join: func(s *story, _ *host) []string {
				return []string{s.hosts[6].node.Address()}
			}},
		{what: "all know one name", nodes: 5, moved: []int{0, 1, 2, 3, 4}, join: func(s *story, _ *host) []string {
			return []string{sim.NameOf(s.hosts[2].name)}
		}},
	} {
		t.Run(c.what, func(t *testing.T) {
			for seed := range uint64(3) {
				p := newClusterProbe(t, 1200+seed, c.nodes)
				p.host = p.story.master()
				require.Nil(t, p.put("/models/a", "value", nil).Error)
				var moved []*host
				for _, i := range c.moved {
					h := p.story.hosts[i]
					h.join = c.join
					moved = append(moved, h)
				}
				p.story.move(moved, c.swap, true)
				serving := func() bool { return p.story.serving() && p.story.formed(c.nodes) }
				require.True(t, p.story.world.RunUntil(serving, 30*time.Second), "seed %d: %s", seed, p.story.state())
				assert.Equal(t, "value", p.value("/models/a"))
				assert.Empty(t, p.story.bad)
				assert.Zero(t, p.story.fired["halted by itself"])
			}
		})
	}
}

// Four nodes restart while the only node in their --join list is destroyed.
func TestStory_OnlyNodesWithoutAnyValidAddressNeedANewJoinList(t *testing.T) {
	for _, c := range []struct {
		what            string
		moved, stranded int
		swap            bool
	}{
		{what: "none moves"},
		{what: "one keeps its address", moved: 3},
		{what: "all change places", moved: 4, swap: true},
		{what: "all get new addresses", moved: 4, stranded: 3},
	} {
		t.Run(c.what, func(t *testing.T) {
			p := newClusterProbe(t, 1202, 5)
			s := p.story
			p.host = s.hosts[1]
			s.world.Run(25 * heartbeatInterval)
			require.Nil(t, p.put("/models/a", "value", nil).Error)

			lost, others := s.hosts[0], s.hosts[1:]
			s.crashAll(true)
			s.move(others[:c.moved], c.swap, true)
			lost.gone = true
			for _, h := range others {
				h.join = func(*story, *host) []string { return []string{sim.NameOf(lost.name)} }
			}
			require.True(t, s.world.RunUntil(func() bool {
				return !slices.ContainsFunc(others, func(h *host) bool { return !h.node.Up() })
			}, time.Second))
			require.Len(t, s.stranded(), c.stranded)
			require.Equal(t, c.stranded == 0, s.world.RunUntil(s.serving, 30*time.Second), s.state())

			s.restartStranded()
			require.True(t, s.world.RunUntil(s.serving, 30*time.Second), s.state())
			assert.Equal(t, "value", p.value("/models/a"))
			assert.Empty(t, s.bad)
		})
	}
}

// Help for any other node would hide a bug in the way that nodes find each other.
func TestStranded_IsOnlyAMovedOrNewNodeOutsideTheLargestGroup(t *testing.T) {
	s := newClusterProbe(t, 1202, 5).story
	s.world.Run(25 * heartbeatInterval)
	lost, isolated := s.hosts[0], s.hosts[1]
	lost.gone = true
	edit := func(h *host, change func(*datadir.NodeFile)) { require.NoError(t, h.data.Dir.UpdateNode(change)) }
	for _, h := range s.currentHosts() {
		h.moved, h.joinFlag = true, []string{sim.NameOf(lost.name)}
		edit(h, func(n *datadir.NodeFile) { n.Peers = []string{s.hosts[4].node.Address()} })
	}
	assert.Empty(t, s.stranded(), "all are linked")

	edit(isolated, func(n *datadir.NodeFile) { n.Peers = nil })
	assert.True(t, slices.Equal(s.stranded(), []*host{isolated}))

	isolated.moved = false
	assert.Empty(t, s.stranded(), "it has not moved")

	edit(isolated, func(n *datadir.NodeFile) { n.ClusterID = "" })
	assert.True(t, slices.Equal(s.stranded(), []*host{isolated}), "it is not admitted")
}

// The only node in a new node's --join list is destroyed, before or after its first answer.
func TestStory_ANewNodeNeedsANewJoinListOnlyIfNobodyHasAnswered(t *testing.T) {
	for _, answered := range []bool{false, true} {
		s := newClusterProbe(t, 1202, 5).story
		s.world.Run(25 * heartbeatInterval)
		lost := s.hosts[0]
		lost.turnOff(false) // a master would admit the new node with its first answer
		require.True(t, s.world.RunUntil(func() bool { return s.master() != lost }, time.Minute))
		lost.turnOn()
		require.True(t, s.world.RunUntil(s.serving, time.Minute))

		added := s.addHost()
		require.Equal(t, []string{sim.NameOf(lost.name)}, added.joinFlag)
		if answered {
			s.world.Cut(added.name, s.master().name)
			s.world.Run(time.Second)
		}
		require.Empty(t, added.data.Dir.Identity().ClusterID)
		lost.turnOff(true)
		s.world.HealAll()
		require.Equal(t, answered, s.world.RunUntil(s.serving, 30*time.Second), s.state())

		s.restartStranded()
		assert.True(t, s.world.RunUntil(s.serving, 30*time.Second), s.state())
		assert.Equal(t, answered, s.fired["stranded node restarted"] == 0)
	}
}

// A busy machine gives all its processes a processor now and then only. What a node did not
// hear because it could not listen says nothing about the master.
func TestStory_ANodeThatStoodStillForAMomentElectsNobody(t *testing.T) {
	p := newClusterProbe(t, 1250, 3)
	p.story.world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
	before := p.story.master().catalog.Cluster()
	for range 40 {
		for _, h := range p.story.hosts {
			h.node.Pause(4 * masterHeartbeatInterval)
		}
		p.story.world.Run(5 * masterHeartbeatInterval)
	}
	now := p.story.master().catalog.Cluster()
	assert.Equal(t, before.Term, now.Term, "a master was elected though none had failed")
	assert.Equal(t, before.Master, now.Master)
	assert.Empty(t, p.story.bad)
}
