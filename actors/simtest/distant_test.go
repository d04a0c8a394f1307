package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime/sim"
)

// withDistantVoter returns three equal voters, of which the one with this index is 40 ms away from the others.
func withDistantVoter(t *testing.T, index int) (*probe, *host) {
	p := newProbeOf(t, Params{Seed: 24, Nodes: 3, Alike: true, Heartbeat: time.Second})
	far, oneWay := p.story.hosts[index], sim.Span{Min: 20 * time.Millisecond, Max: 20 * time.Millisecond}
	for _, h := range p.story.hosts {
		if h != far {
			p.story.world.SetDelay(far.name, h.name, oneWay)
			p.story.world.SetDelay(h.name, far.name, oneWay)
		}
	}
	return p, far
}

// Ties were broken by the node id, so a restart of the master could move it away from the majority for good.
func TestStory_AVoterNearTheMajoritySucceedsTheMaster(t *testing.T) {
	p, _ := withDistantVoter(t, 1)
	s := p.story
	s.world.Run(5 * time.Second)
	first := s.master()
	require.Equal(t, s.hosts[0].name, first.name)

	first.turnOff(false)
	require.True(t, s.world.RunUntil(func() bool { return s.master() != first }, time.Minute))
	assert.Equal(t, s.hosts[2].name, s.master().name)
	require.Empty(t, s.bad)
}

func TestStory_ADistantMasterHandsOverOnce(t *testing.T) {
	p, far := withDistantVoter(t, 0)
	s := p.story
	require.Equal(t, far.name, s.master().name)
	require.True(t, s.world.RunUntil(func() bool { return s.master() != far }, time.Minute), "it stays the master")

	term := s.masterCatalog().Cluster().Term
	s.world.Run(40 * time.Second)
	assert.Equal(t, term, s.masterCatalog().Cluster().Term)
	require.Empty(t, s.bad)
}

// Only the distant voter reaches both others. Their last measurement, from before the cut, must not count.
func TestStory_ADistantMasterStaysWhileTheNearVotersAreCutFromEachOther(t *testing.T) {
	p, far := withDistantVoter(t, 0)
	s := p.story
	require.Equal(t, far.name, s.master().name)
	s.world.Partition(s.hosts[1].name, s.hosts[2].name)
	s.world.Run(40 * time.Second)
	assert.Equal(t, far.name, s.master().name)
}
