package master

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRun_TheRealMasterHearsSimulatedWorkersAndMissesTheDead(t *testing.T) {
	o := Options{Workers: 60, Seed: 3, Interval: 2 * time.Second, Killed: 3}
	parts := 0
	o.Measuring = func(string) func() { return func() { parts++ } }
	first, err := Run(o)
	require.NoError(t, err)
	assert.Equal(t, 2, parts)
	for i, missed := range []float64{3, 5, 10} {
		d := first.Detected[i]
		// Health is evaluated at least four times per interval, and a change is logged immediately.
		assert.GreaterOrEqual(t, d.Least, missed)
		assert.LessOrEqual(t, d.Most, missed+0.3)
	}
	assert.Zero(t, first.False)
	assert.Zero(t, first.Oversize)
	// A heartbeat in flight at either end of the measurement may or may not be counted.
	assert.InDelta(t, intervalsMeasured*(o.Workers+voters), first.Heartbeat.Count, 3)
	assert.Positive(t, first.Membership)
	assert.Positive(t, first.JoinNode)
	again, err := Run(o)
	require.NoError(t, err)
	assert.Equal(t, first.Detected, again.Detected, "the same seed is the same run")
	assert.Equal(t, first.JoinTook, again.JoinTook)
}

func TestRun_ConnectionsAndRequestsDoNotGrowWithTheDisks(t *testing.T) {
	o := Options{Workers: 10, Disks: 24, Seed: 3, Interval: 2 * time.Second, Killed: 1}
	r, err := Run(o)
	require.NoError(t, err)
	assert.Equal(t, o.Workers+voters-1, r.Connections)
	assert.InDelta(t, o.Workers, r.Asked, float64(o.Workers)-1)
	assert.Positive(t, r.Round)
	assert.Zero(t, r.Oversize)
}

func TestWrite_SaysWhetherCostsGrewWithTheSize(t *testing.T) {
	cost := func(workers int, heartbeat time.Duration) Result {
		return Result{
			Workers: workers, Heartbeat: turns{Count: 1, Processor: heartbeat}, Membership: 1000,
			Coordinator: 1000, Node: 1000,
			JoinMembership: 1000, JoinNode: 1000, NodeBytes: 1000,
		}
	}
	var out strings.Builder
	require.NoError(t, Write(&out, []Result{cost(1000, 10_000), cost(10_000, 12_000)}))
	assert.Contains(t, out.String(), "| workers | 1000 | 10000 |")
	assert.Contains(t, out.String(), "\nlinear: with 10 times the workers")
	assert.Contains(t, out.String(), "a heartbeat ×1.20")
	out.Reset()
	require.NoError(t, Write(&out, []Result{cost(1000, 10_000), cost(10_000, 100_000)}))
	assert.Contains(t, out.String(), "\nNOT linear")
	out.Reset()
	require.NoError(t, Write(&out, []Result{cost(1000, 10_000)}), "one size tells nothing about growth")
	assert.NotContains(t, out.String(), "linear")
}

func TestRunVolumes_ANewMasterKnowsAllVolumesAndTheStatusCarriesNoRows(t *testing.T) {
	r, err := RunVolumes(Options{Workers: 10, Seed: 3, Interval: 30 * time.Second}, 5000)
	require.NoError(t, err)
	assert.Less(t, r.StatusBytes, 20_000)
	assert.Zero(t, r.Oversize)
}

func TestRunRepair_MoreThan32CopiesAreMadeAtATime(t *testing.T) {
	const copies = 200
	took, mostBusy, err := RunRepair(Options{Workers: 80, Seed: 3, Interval: time.Second}, copies)
	require.NoError(t, err)
	assert.Positive(t, took)
	assert.GreaterOrEqual(t, mostBusy, 60, "120 copies, and at most two for each worker")
}
