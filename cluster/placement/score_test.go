package placement_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

func worker(node string, change ...func(*placement.Disk)) placement.Disk {
	w := placement.Disk{
		ID: node, State: messages.WorkerState_HEALTHY, Reached: true, Known: true, Writable: 1 << 40,
		Free: 50, Total: 100,
		DiskType: "ssd", Host: "host of " + node, IOLoad: 0, HasLatency: true,
	}
	for _, f := range change {
		f(&w)
	}
	return w
}

func TestScore_IsTheWeightedSumOfItsTerms(t *testing.T) {
	by := placement.DefaultWeights()
	require.NoError(t, by.Check())
	w := worker("a", func(w *placement.Disk) {
		w.Free, w.Total, w.DiskType, w.IOLoad, w.Latency = 25, 100, "hdd", 0.5, 10*time.Millisecond
	})
	s := rank(w)[model.TierRebuildable]["a"]
	assert.Equal(t, []float64{0.25, 1, 0.5, 0.5}, []float64{s.Free, s.DiskType, s.Load, s.Latency})
	assert.InDelta(t, 0.4*0.25+0.3*1+0.2*0.5+0.1*0.5, s.Score, 1e-9)
	assert.Zero(t, rank(w)[model.TierCritical]["a"].DiskType, "critical data avoids hard disks")
	w.IOLoad, w.HasLatency, w.DiskType = -1, false, ""
	s = rank(w)[model.TierCritical]["a"]
	assert.Equal(t, []float64{0.25, 0.5, 0.5, 0.5}, []float64{s.Free, s.DiskType, s.Load, s.Latency},
		"what was never measured is neither good nor bad")
}

func TestWeights_AreSharesOfOneWhole(t *testing.T) {
	assert.Error(t, placement.Weights{Free: 1, Disk: 1}.Check())
	assert.Error(t, placement.Weights{Free: 1.2, Disk: -0.2}.Check())
	assert.NoError(t, placement.Weights{Load: 1}.Check())
}

func TestPick_EveryFilterHasItsName(t *testing.T) {
	for _, c := range []struct {
		why    placement.Refusal
		change func(*placement.Disk)
	}{
		{placement.NotHealthy, func(w *placement.Disk) { w.State = messages.WorkerState_DEGRADED }},
		{placement.Drained, func(w *placement.Disk) { w.Draining = true }},
		{placement.Unreached, func(w *placement.Disk) { w.Reached = false }},
		{placement.Unreached, func(w *placement.Disk) { w.Known = false }},
		{placement.Suspected, func(w *placement.Disk) { w.Suspect = "its link broke" }},
		{placement.Full, func(w *placement.Disk) { w.Writable = 0 }},
		{placement.TooSmall, func(w *placement.Disk) { w.Writable = 5 }},
		{placement.SameHost, func(w *placement.Disk) { w.Host = "host of b" }},
	} {
		workers := []placement.Disk{worker("a", c.change, func(w *placement.Disk) { w.Free = 1 }), worker("b")}
		members, judged := pick(placement.Request{Tier: 1, Bytes: 10, Copies: 2}, workers)
		assert.Equal(t, []string{"b"}, members, c.why)
		assert.Equal(t, "b", judged[0].ID)
		assert.Equal(t, c.why, judged[1].Refusal)
		assert.NotEmpty(t, judged[1].Detail)
	}
}

func TestPick_SpreadsOverDatacentersThenRacksThenHosts(t *testing.T) {
	at := func(dc, rack string, free uint64) func(*placement.Disk) {
		return func(w *placement.Disk) { w.DC, w.Rack, w.Free = dc, rack, free }
	}
	workers := []placement.Disk{
		worker("a", at("x", "r1", 90)), worker("b", at("x", "r1", 80)), worker("c", at("x", "r2", 30)),
		worker("d", at("y", "r1", 10)),
	}
	for copies, want := range [][]string{{}, {"a"}, {"a", "d"}, {"a", "d", "c"}, {"a", "d", "c", "b"}} {
		members, _ := pick(placement.Request{Tier: 1, Copies: copies}, workers)
		assert.ElementsMatch(t, want, members)
	}
	members, _ := pick(placement.Request{Tier: 1, Copies: 1, Existing: []string{"a"}}, workers)
	assert.Equal(t, []string{"d"}, members, "a further copy goes away from those that stay")

	_, judged := pick(placement.Request{Tier: 1, Copies: 2}, workers)
	for _, j := range judged {
		assert.Equal(t, j.ID == "b" || j.ID == "c", j.Detail != "",
			"%s: who is passed over for a lower score hears why", j.ID)
	}
	_, judged = pick(placement.Request{Tier: 1, Copies: 4},
		append(workers, worker("left", func(w *placement.Disk) { w.State = messages.WorkerState_LEFT })))
	assert.Len(t, judged, 4, "who has left is nobody's worker")
}

func TestPick_OpenVolumesTakeTurns(t *testing.T) {
	var workers []placement.Disk
	for i := range 6 {
		workers = append(workers, worker(fmt.Sprintf("w%d", i)))
	}
	load := map[string]int{}
	for range 8 {
		for i := range workers {
			workers[i].Open = load[workers[i].ID]
		}
		members, _ := pick(placement.Request{Tier: 1, Copies: 3}, workers)
		require.Len(t, members, 3)
		for _, m := range members {
			load[m]++
		}
	}
	for node, n := range load {
		assert.Equal(t, 4, n, "%s: 8 volumes of 3 copies on 6 equals", node)
	}
}

func TestPick_TheFirstMemberCanBeGiven(t *testing.T) {
	workers := []placement.Disk{
		worker("a"), worker("b"), worker("c", func(w *placement.Disk) { w.Free = 1 }),
		worker("d", func(w *placement.Disk) { w.Draining = true }),
		worker("e", func(w *placement.Disk) { w.Host, w.Free = "host of c", 2 }),
	}
	for first, want := range map[string][]string{
		"": {"a", "b"}, "b": {"b", "a"}, "c": {"c", "a"}, "e": {"e", "a"}, "d": nil, "nobody": nil,
	} {
		members, _ := pick(placement.Request{Tier: 1, Copies: 2, First: first}, workers)
		assert.Equal(t, want, members, "first %q", first)
	}
}

func TestExplain_TheChoiceIsWhereTheVolumeIs(t *testing.T) {
	workers := []placement.Disk{
		worker("a"), worker("b", func(w *placement.Disk) { w.Free = 40 }),
		worker("c", func(w *placement.Disk) { w.Host = "host of b" }),
		worker("d", func(w *placement.Disk) { w.State, w.Free = messages.WorkerState_DEGRADED, 30 }),
	}
	judged := placement.Explain(placement.Request{Tier: 1, Copies: 2}, []string{"b", "d"}, workers, rank(workers...))
	require.Len(t, judged, 4)
	assert.Equal(t, []string{"b", "d", "a", "c"}, []string{
		judged[0].ID, judged[1].ID, judged[2].ID, judged[3].ID,
	})
	assert.Equal(t, []int{1, 2, 0, 0}, []int{judged[0].Chosen, judged[1].Chosen, judged[2].Chosen, judged[3].Chosen})
	assert.Empty(t, judged[1].Refusal, "a new volume would not be there, and this one is")
	assert.Contains(t, judged[2].Detail, "open volumes stay where they are")
	assert.Equal(t, placement.SameHost, judged[3].Refusal)
}

func TestLasting_LeavesOutWhatChangesWithEveryWrite(t *testing.T) {
	idle := worker("a")
	busy := worker("a", func(w *placement.Disk) { w.IOLoad, w.Latency, w.Open = 1, time.Second, 7 })
	for _, w := range []placement.Disk{idle, busy} {
		assert.InDelta(t, 0.4*0.5+0.3*0.9+0.3*0.5, rank(w)[model.TierCritical]["a"].StableScore, 1e-9)
	}
}

func TestPick_AnSSDIsPreferredToAHardDiskHoweverManyVolumesAreOpen(t *testing.T) {
	workers := []placement.Disk{
		worker("ssd", func(w *placement.Disk) { w.Open = 4 }),
		worker("hdd", func(w *placement.Disk) { w.DiskType, w.Free = "hdd", 60 }),
	}
	members, _ := pick(placement.Request{Tier: 1, Copies: 1}, workers)
	assert.Equal(t, []string{"ssd"}, members)
	members, _ = pick(placement.Request{Tier: 3, Copies: 1}, workers)
	assert.Equal(t, []string{"hdd"}, members)
}

func TestPick_FewerOpenVolumesCountOnlyAmongThoseThatScoreLikeTheBest(t *testing.T) {
	var workers []placement.Disk
	for i, free := range []uint64{90, 80, 70, 60} { // each scores 0.04 less than the one before
		workers = append(workers, worker(fmt.Sprint("w", i), func(w *placement.Disk) { w.Free, w.Open = free, 9-i }))
	}
	members, _ := pick(placement.Request{Tier: 1, Copies: 1}, workers)
	assert.Equal(t, []string{"w1"}, members, "small differences do not add up")
}

// Whatever the workers are like: never two copies on a host, never a worker that a
// filter keeps out, never fewer copies than there are hosts for, and always the same.
func TestPick_PropertiesOverManyClusters(t *testing.T) {
	rng := rand.New(rand.NewPCG(4, 2))
	for range 3000 {
		var workers []placement.Disk
		hosts := map[string]bool{}
		for i := range 1 + rng.IntN(12) {
			w := worker(fmt.Sprintf("w%d", i), func(w *placement.Disk) {
				w.Host, w.Rack, w.DC =
					fmt.Sprint("h", rng.IntN(8)), fmt.Sprint("r", rng.IntN(3)), fmt.Sprint("d", rng.IntN(2))
				w.Free, w.DiskType = uint64(rng.IntN(100)), []string{"nvme", "ssd", "hdd", ""}[rng.IntN(4)]
				w.IOLoad, w.Open = rng.Float64(), rng.IntN(4)
				w.Draining = rng.IntN(6) == 0
			})
			if !w.Draining {
				hosts[w.Host] = true
			}
			workers = append(workers, w)
		}
		req := placement.Request{Tier: model.Tier(1 + rng.IntN(3)), Copies: 1 + rng.IntN(4)}
		members, judged := pick(req, workers)
		require.Len(t, members, min(req.Copies, len(hosts)))
		require.Len(t, judged, len(workers))
		on := map[string]bool{}
		for _, w := range workers {
			for _, m := range members {
				if m == w.ID {
					require.False(t, on[w.Host], "two copies on %s", w.Host)
					require.False(t, w.Draining)
					on[w.Host] = true
				}
			}
		}
		rng.Shuffle(len(workers), func(i, j int) { workers[i], workers[j] = workers[j], workers[i] })
		again, _ := pick(req, workers)
		require.Equal(t, members, again, "the order of the workers decides nothing")
	}
}

func rank(workers ...placement.Disk) placement.Ranking {
	return placement.RankingOf(placement.Rank(workers, nil, placement.DefaultWeights()))
}

func pick(req placement.Request, workers []placement.Disk) ([]string, []placement.Evaluation) {
	return placement.Pick(req, workers, rank(workers...))
}

func TestPick_PlannedBytesCountLikeWrittenOnes(t *testing.T) {
	req := placement.Request{Tier: 1, Copies: 1}
	planned, written := worker("a"), worker("a")
	planned.Planned, written.Free = float64(planned.Free/2), written.Free/2
	members, got := pick(req, []placement.Disk{planned, worker("b")})
	_, want := pick(req, []placement.Disk{written, worker("b")})
	assert.Equal(t, []string{"b"}, members)
	assert.InDelta(t, want[1].Score, got[1].Score, 1e-9)
	assert.InDelta(t, want[1].Terms.Free, got[1].Terms.Free, 1e-9)
}
