package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// TestActorSeeds crashes about ten actors in each run. Its other faults start jobs, so that their actors exist.
func TestActorSeeds(t *testing.T) {
	first, n := envInt(t, "TIERCEL_SEED", 1), envInt(t, "TIERCEL_ACTOR_SEEDS", 4)
	crashes, err := FaultsNamed([]string{"actor fails"}, 3)
	require.NoError(t, err)
	jobs, err := FaultsNamed([]string{"empty node added", "drained", "rebalance", "copy flipped"}, 3)
	require.NoError(t, err)
	fired := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		p := cluster(seed)
		p.Nodes, p.Faults, p.FaultCount = 3+int(seed%3), append(slices.Repeat(crashes, 16), jobs...), 13
		out := Run(p)
		assert.Empty(t, out.Violations, "replay with: make sim-actors SEED=%d ACTOR_SEEDS=1", seed)
		for name, k := range out.Fired {
			fired[name] += k
		}
	}
	t.Logf("seeds %d to %d; fired: %v", first, first+n-1, fired)
	if n >= 100 {
		assert.NotZero(t, fired["crash of "+messages.PlacementPath])
		assert.NotZero(t, fired["crash of "+messages.WorkerPath+"/pipeline/"])
	}
}

// TestLinkActorSeeds crashes the actor of a link, or its parent, five times in each run while clients write.
func TestLinkActorSeeds(t *testing.T) {
	first, n := envInt(t, "TIERCEL_SEED", 1), envInt(t, "TIERCEL_ACTOR_SEEDS", 4)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Logf("replay with: make sim-actors SEED=%d ACTOR_SEEDS=1", seed)
			w := newTwoSites(t, linkParams{seed: seed, twoWay: seed%2 == 0, releases: seed%3 == 0, faulty: true})
			w.wan.delay = w.a.duration(time.Millisecond, 80*time.Millisecond)
			w.addLink()
			for _, s := range w.sites() {
				if s.keepWriting(); w.params.releases {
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
		})
	}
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
