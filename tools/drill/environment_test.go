package drill

import (
	"math/rand/v2"
	"os"
	"sync"
	"testing"
)

// seedSources holds a *rand.PCG for each test that has called nextSeed.
var seedSources sync.Map

// nextSeed returns a new seed for a workload. A test's sequence of seeds depends only on DRILL_SEED (default 1).
func nextSeed(t *testing.T) uint64 {
	seed := rounds(t, "DRILL_SEED", 1)
	source, known := seedSources.LoadOrStore(t, rand.NewPCG(uint64(seed), 0))
	if !known {
		t.Logf("DRILL_SEED=%d", seed)
	}
	return source.(*rand.PCG).Uint64() >> 1
}

// missingTool reports that a check cannot run on this machine. With CI=true, the test fails.
func missingTool(t *testing.T, format string, args ...any) {
	t.Helper()
	t.Logf("NOT RUN: "+format, args...)
	if os.Getenv("CI") == "true" {
		t.Fail()
	}
}
