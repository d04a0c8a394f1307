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

func TestStory_TheGatewayOpensASessionAfterItAndThenTheRootHaveCrashed(t *testing.T) {
	p := newProbe(t, 10)
	for _, path := range []string{messages.GatewayPath, messages.GatewayPath, messages.NodePath} {
		p.host.node.Fail(path)
		p.story.world.Run(time.Second)
	}
	p.waitReady()
	require.Nil(t, p.put("/models/a", "a", nil).Error)
}
