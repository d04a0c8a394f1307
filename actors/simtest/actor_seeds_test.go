package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// TestActorSeeds crashes about ten actors in each run. Its other faults start jobs, so that their actors exist.
func TestActorSeeds(t *testing.T) {
	crashes, err := FaultsNamed([]string{"actor fails"}, 3)
	require.NoError(t, err)
	jobs, err := FaultsNamed([]string{"empty node added", "drained", "rebalance", "copy flipped"}, 3)
	require.NoError(t, err)
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		p := cluster(seed)
		p.Nodes, p.Faults, p.FaultCount = 3+int(seed%3), append(slices.Repeat(crashes, 16), jobs...), 13
		out := Run(p)
		require.Empty(t, out.Violations, "knobs: %v", out.Knobs)
		return out.Fired
	})
	if sum.seeds >= 100 {
		assert.NotZero(t, sum.fired["crash of "+messages.PlacementPath])
		assert.NotZero(t, sum.fired["crash of "+messages.DiskPath("*")+"/pipeline/*"])
	}
}

// TestLinkActorSeeds crashes the actor of a link, or its parent, five times in each run while clients write.
func TestLinkActorSeeds(t *testing.T) {
	playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		w := newTwoSites(t, linkParams{
			seed: seed, twoWay: seed%2 == 0, releases: seed%3 == 0, faulty: true, storedIndex: usesStoredIndex(seed),
			knobs: seedKnobs(),
		})
		w.wan.delay = w.a.duration(time.Millisecond, 80*time.Millisecond)
		w.addLink()
		for _, s := range w.sites() {
			s.keepWriting()
			if w.params.releases {
				s.keepPublishing()
			}
		}
		master, child := w.a.master().node, messages.LinkPath+"/"+linkName
		for range 5 {
			w.until("the link has an actor", func() bool { return slices.Contains(master.Actors(), child) })
			w.world.Run(w.a.duration(0, 2500*time.Millisecond))
			master.Fail([]string{child, child, messages.LinkPath}[w.world.Rand().IntN(3)])
		}
		w.a.faultsEnded, w.b.faultsEnded = true, true
		w.world.Run(2 * time.Second) // requests end
		w.converge()
		return w.a.fired
	})
}

func TestStory_TheGatewayOpensASessionAfterItAndThenTheRootHaveCrashed(t *testing.T) {
	p := newProbe(t, 10)
	for _, path := range []string{messages.GatewayPath, messages.GatewayPath, messages.NodePath} {
		p.host.node.Fail(path)
		p.story.world.Run(time.Second)
	}
	p.waitReady()
	require.Nil(t, p.put("/models/a", "a", nil).Error)
}
