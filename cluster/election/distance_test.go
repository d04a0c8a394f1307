package election

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestMarkDistant_MarksTheVotersThatAreFarFromAMajority(t *testing.T) {
	type trips = map[string]float64 // "ab": milliseconds to b, as a has measured them
	for _, c := range []struct {
		name, voters string
		trips        trips
		distant      string
	}{
		{"one network", "abc", trips{"ab": 0.1, "ac": 0.3, "bc": 4}, ""},
		{"one of three is away", "abc", trips{"ab": 0.1, "ac": 40, "bc": 40}, "c"},
		{"only the distant voter has measured its links", "abc", trips{"ab": 0.1, "ca": 40, "cb": 40}, "c"},
		{"three sites", "abc", trips{"ab": 30, "ac": 40, "bc": 50}, ""},
		{"two continents", "abc", trips{"ab": 30, "ac": 140, "bc": 150}, "c"},
		{"at the threshold", "abc", trips{"ab": 10, "ac": 25, "bc": 25}, ""},
		{"above the threshold", "abc", trips{"ab": 10, "ac": 26, "bc": 26}, "c"},
		{"slow probes in one direction", "abc", trips{"ab": 1, "ac": 90, "bc": 90, "ca": 1, "cb": 1}, ""},
		{"nothing is measured", "abc", trips{}, ""},
		{"nothing is measured about one", "abc", trips{"ab": 40}, ""},
		{"the near voters are cut from each other", "abc", trips{"ac": 40, "bc": 40}, ""},
		{"a worker without a vote is no part of a majority", "abc", trips{"ab": 1, "ac": 40, "bc": 40, "cd": 1}, "c"},
		{"a single voter", "a", trips{"ab": 40}, ""},
		{
			"two of five are near each other, but no majority", "abcde",
			trips{"ab": 1, "ac": 1, "bc": 1, "de": 1, "da": 40, "db": 40, "ea": 40, "eb": 40}, "de",
		},
		{"one of five has too few measurements", "abcde", trips{"ab": 1, "ac": 1, "bc": 1, "da": 40}, ""},
	} {
		var candidates []Candidate
		for node := range strings.SplitSeq("abcde", "") {
			candidates = append(candidates, Candidate{Node: node, Voter: strings.Contains(c.voters, node)})
		}
		MarkDistant(candidates, func(node, peer string) time.Duration {
			return time.Duration(c.trips[node+peer] * float64(time.Millisecond))
		})
		distant := ""
		for _, candidate := range candidates {
			if candidate.Distant {
				distant += candidate.Node
			}
		}
		assert.Equal(t, c.distant, distant, c.name)
	}
}

func TestCompare_DistanceDecidesOnlyAmongOtherwiseEqualCandidates(t *testing.T) {
	near := Candidate{
		Node: "near", State: messages.WorkerState_HEALTHY, Licensed: true, Voter: true, DiskType: "ssd",
		Free: 50, Total: 100,
	}
	far := near
	far.Node = "far"
	far.Distant = true
	assert.True(t, ShouldHandOver(far, near, false))
	assert.False(t, ShouldHandOver(far, near, true), "an operator has promoted it")
	assert.False(t, ShouldHandOver(near, far, false))
	assert.Equal(t, "near", Rank([]Candidate{far, near})[0].Node)

	near.Free = 4
	assert.False(t, ShouldHandOver(far, near, false), "the near one is almost full")
}
