package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"tiercel/internal/loadgen"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCompare_RunsEveryProgramByTurns(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	report := filepath.Join(t.TempDir(), "report.json")
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), &out, []string{
		"compare", "--old", self, "--new", "mine=" + self, "--weed", self, "--work", "get4k,batch4k,cluster4k",
		"--rounds", "8", "--turn", "5ms", "--warm-up", "5ms", "--data-dir", t.TempDir(), "--json", report, "--floor",
	}))
	for _, row := range []string{
		"| GET 4 KiB | 64 | old |", "| GET 4 KiB | 64 | mine |", "| GET 4 KiB | 64 | weed |",
		"| POST /batch, 1,000 × 4 KiB | 1 | mine |", "| PUT 4 KiB, three nodes | 64 | mine |",
		"| POST /batch, 1,000 × 4 KiB | 1 | floor |",
	} {
		assert.Contains(t, out.String(), row)
	}
	assert.NotContains(t, out.String(), "| 1 | weed |", "SeaweedFS has no batches")

	text, err := os.ReadFile(report)
	require.NoError(t, err)
	var results []comparison
	require.NoError(t, json.Unmarshal(text, &results))
	require.Len(t, results, 3)
	for _, p := range results[0].Programs {
		assert.Equal(t, "–", p.Failures, p.Name)
		for _, f := range figures {
			assert.Positive(t, p.Figures[f.key].Median, "%s of %s", f.key, p.Name)
			assert.Equal(t, p.Name == "old", p.Figures[f.key].Ratio == nil)
		}
	}
}

func TestCompare_SaysWhichProgramDoesNotStart(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	for _, programs := range [][]string{{"--old", self, "--weed", "false"}, {"--old", "false", "--new", self}} {
		arguments := append([]string{
			"compare", "--work", "put4k", "--warm-up", "5ms", "--data-dir", t.TempDir(),
		}, programs...)
		assert.ErrorContains(t, run(t.Context(), &bytes.Buffer{}, arguments), "put4k: start false: ")
	}
}

func TestTurns_AreReversedInEverySecondRound(t *testing.T) {
	assert.Equal(t, []int{0, 1, 2}, turns(0, 3))
	assert.Equal(t, []int{2, 1, 0}, turns(1, 3))
	assert.Equal(t, []int{0, 1, 2}, turns(2, 3))
}

// TestSignRank_IsThatOfTheTables compares with the critical values of the two-sided sign test at
// 1 %, as printed in textbooks; the rank is one more.
func TestSignRank_IsThatOfTheTables(t *testing.T) {
	for n, critical := range map[int]int{8: 0, 11: 0, 12: 1, 20: 3, 30: 7, 40: 11, 50: 15, 100: 36} {
		assert.Equal(t, critical+1, signRank(n), "%d rounds", n)
	}
}

func TestRatio_TellsADifferenceFromNoise(t *testing.T) {
	for _, c := range []struct {
		name   string
		rounds []float64
		want   ratio
		noise  bool
		change string
	}{
		{"all the same", []float64{1, 1, 1, 1, 1, 1, 1, 1}, ratio{1, 1, 1}, true, "+0.0 %"},
		{"every round is less", []float64{.5, .7, .6, .5, .5, .6, .5, .7}, ratio{.55, .5, .7}, false, "−45 %"},
		{"one of eight disagrees", []float64{.5, .7, .6, .5, .5, .6, .5, 1.1}, ratio{.55, .5, 1.1}, true, "−45 %"},
		{"one of twelve may", []float64{1.02, 1.02, 1.02, 1.02, 1.02, 1.02, 1.02, 1.02, 1.02, 1.04, 1.04, .2},
			ratio{1.02, 1.02, 1.04}, false, "+2.0 %"},
	} {
		got := ratioOf(c.rounds)
		assert.InDelta(t, c.want.Median, got.Median, 1e-9, c.name)
		assert.Equal(t, [2]float64{c.want.Low, c.want.High}, [2]float64{got.Low, got.High}, c.name)
		assert.Equal(t, c.noise, got.noise(), c.name)
		assert.Equal(t, c.change, got.change(), c.name)
	}
}

// rounds of a contender that took so much processor time for each of 1,000 requests.
func rounds(name string, cpu ...time.Duration) *contender {
	c := &contender{program: program{name: name}}
	for _, each := range cpu {
		c.rounds = append(c.rounds, measurement{
			Seconds: 1, Operations: 1000, P50: time.Millisecond, P99: 2 * time.Millisecond, ServerCPU: 1000 * each,
		})
	}
	return c
}

func TestCompareRounds_PairsRoundsAndSaysWhatDiffers(t *testing.T) {
	const us = time.Microsecond
	// The machine is twice as slow in some rounds; the ratio does not mind.
	before := rounds("old", 100*us, 200*us, 100*us, 100*us, 200*us, 200*us, 100*us, 100*us, 100*us)
	after := rounds("new", 50*us, 100*us, 50*us, 50*us, 100*us, 100*us, 50*us, 50*us, 500*us)
	after.rounds[8] = measurement{Seconds: 1, Tally: loadgen.Tally{Failures: map[string]uint64{"overloaded": 3}}}
	c, err := compareRounds(work{name: "PUT", connections: 2, files: 10}, []*contender{before, after})
	require.NoError(t, err)
	var out bytes.Buffer
	require.NoError(t, comparisonTable(&out, []comparison{c}))
	assert.Contains(t, out.String(), "| PUT | 2 | old | 10.0 | 10000 | 1000 | 2000 | – |  |\n")
	assert.Contains(t, out.String(), "| PUT | 2 | new | 5.0 ×0.50 (0.50–0.50) | 10000 ×1.00 (1.00–1.00) | 1000 ×1.00 "+
		"(1.00–1.00) | 2000 ×1.00 (1.00–1.00) |"+
		" overloaded ×3 | processor time −50 %; throughput, p50, p99 within the noise |\n")

	after.rounds[0].Operations = 0
	_, err = compareRounds(work{name: "PUT", files: 1}, []*contender{before, after})
	assert.ErrorContains(t, err, "in 7 rounds only; errors: overloaded ×3")
}
