package simtest

import (
	"io"
	"log/slog"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

// storm is the standard run: every fault, a few at a time.
func storm(seed uint64) Params {
	return withHardware(observed(Params{
		Seed: seed, Log: replayLog(), Trace: replayTrace(), Clients: 3, Operations: 25, Horizon: 6 * time.Second,
		Faults: mustFaults(1), FaultCount: 1 + int(seed%6), Upgrade: seed%5 == 2,
		StoredIndex: usesStoredIndex(seed), Knobs: seedKnobs(),
	}))
}

// Each seed is played twice and must give the same trace.
func TestSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		a := Run(storm(seed))
		require.Empty(t, a.Violations, "knobs: %v", a.Knobs)
		b := Run(storm(seed))
		require.Equal(t, a.Hash, b.Hash, "the same seed gave two traces")
		return a.Fired
	})
	if sum.seeds >= 200 {
		assert.NotZero(t, sum.fired["volume dropped"], "compaction never dropped a volume")
		assert.NotZero(t, sum.fired["refused by a quota"], "no limit was ever met")
		assert.NotZero(t, sum.fired["refused item of a batch"], "no batch was ever refused in part")
		assert.NotZero(t, sum.fired["direct lookup"], "all lookups went through the gateway")
		assert.NotZero(t, sum.fired["burst"], "no client ever sent several writes at a time")
	}
	allFired(t, mustFaults(1), sum)
}

// allFired checks that each kind of fault was tried. As many seeds as there are kinds have them all.
func allFired(t *testing.T, kinds []Fault, sum played) {
	for _, f := range kinds {
		assert.True(t, sum.fired[f.Name] > 0 || sum.seeds < len(kinds), "the fault %q never fired", f.Name)
	}
}

// mustFaults returns all kinds of faults for a cluster of that many nodes.
func mustFaults(nodes int) []Fault {
	out, err := FaultsNamed(nil, nodes)
	if err != nil {
		panic(err)
	}
	return out
}

// cluster are the parameters of a seed with many nodes: most with three or five,
// now and then a large one.
func cluster(seed uint64) Params {
	nodes := [...]int{3, 5, 3, 4, 2, 5, 3, 7}[seed%8]
	if seed%101 == 0 {
		nodes = 20
	}
	mix := drawEncoding(seed)
	if nodes == 5 {
		nodes = max(nodes, mix.hosts) // six allow 4+2
	}
	return withHardware(observed(Params{
		Seed: seed, Nodes: nodes, Erasure: mix.on, Log: replayLog(), Trace: replayTrace(),
		Clients: 4, Operations: 40,
		Horizon: 12 * time.Second, Faults: mustFaults(nodes), FaultCount: 1 + int(seed%8), Upgrade: seed%5 == 2,
		StoredIndex: usesStoredIndex(seed), Knobs: seedKnobs(),
	}))
}

func TestClusterSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		a := Run(cluster(seed))
		require.Empty(t, a.Violations, "knobs: %v", a.Knobs)
		b := Run(cluster(seed))
		require.Equal(t, a.Hash, b.Hash, "the same seed gave two traces")
		return a.Fired
	})
	if sum.seeds >= 60 {
		assert.NotZero(t, sum.fired["acknowledgement checked"], "the observer saw nothing")
		assert.NotZero(t, sum.fired["message delayed"], "no kind of message was ever delayed")
		assert.NotZero(t, sum.fired["volume dropped"], "compaction never dropped a volume")
		assert.NotZero(t, sum.fired["coded record read"], "nothing was ever coded")
		assert.NotZero(t, sum.fired["byte flipped"], "no copy was ever damaged")
		assert.NotZero(t, sum.fired["worker becomes DECOMMISSIONED"], "no worker was ever gone for long")
	}
	allFired(t, faults, sum)
}

// seedKnobs matches all knobs. To find those that a failure needs, narrow them down with TIERCEL_KNOBS.
func seedKnobs() *regexp.Regexp { return regexp.MustCompile(os.Getenv("TIERCEL_KNOBS")) }

// logKnobs makes a failed test list the knobs that its seed has varied.
func (s *story) logKnobs(t *testing.T) {
	t.Cleanup(func() {
		if varied := s.world.VariedKnobs(); t.Failed() && varied != nil {
			t.Log("knobs:", varied)
		}
	})
}

// replayLog shows what the actors log when TIERCEL_LOG is set.
func replayLog() *slog.Logger {
	if os.Getenv("TIERCEL_LOG") == "" {
		return nil
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// replayTrace shows every event when TIERCEL_TRACE is set.
func replayTrace() io.Writer {
	if os.Getenv("TIERCEL_TRACE") == "" {
		return nil
	}
	return os.Stderr
}

// Without faults, no request may time out, whatever the limits. There are many clients, so that queues form.
func TestLoadSeeds(t *testing.T) {
	playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		p := cluster(seed)
		p.Nodes, p.FaultCount, p.Clients, p.Operations, p.Horizon = 2+int(seed%3), 0, 10, 20, time.Second
		out := Run(p)
		require.Empty(t, out.Violations, "knobs: %v", out.Knobs)
		for _, o := range out.History {
			require.False(t, o.out.unknown || o.out.code == string(model.CodeDeadlineExceeded), "%+v\nknobs: %v", o,
				out.Knobs)
		}
		return out.Fired
	})
}

func TestStory_WithoutFaultsEveryOperationIsAnswered(t *testing.T) {
	out := Run(Params{Seed: 7, Clients: 3, Operations: 60, Horizon: 10 * time.Second})
	require.Empty(t, out.Violations)
	require.GreaterOrEqual(t, len(out.History), 180)
	for _, o := range out.History {
		assert.False(t, o.out.unknown, "%+v", o)
		assert.False(t, refusedForGood(o.out), "%+v", o)
	}
}
