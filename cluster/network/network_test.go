package network

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestProber_FindsEveryCutAmongHundredsWithFewProbes(t *testing.T) {
	var peers []string
	for i := range 600 {
		peers = append(peers, fmt.Sprintf("%03d", i))
	}
	var p Prober
	run := func(rounds int, hints []string, cut func(string) bool) {
		for range rounds {
			probes := p.Round("000a", peers, hints)
			require.LessOrEqual(t, len(probes), 11)
			for _, node := range probes {
				if !cut(node) {
					p.Answered(node, time.Millisecond)
				}
			}
		}
	}
	everyTenth := func(node string) bool { return node[2] == '0' }
	run(6, []string{"500"}, everyTenth)
	require.Len(t, p.Problems(nil), 1, "a peer with a stalled transfer does not wait for its turn")
	run(200, nil, everyTenth)
	assert.Len(t, p.Problems(nil), 60)
	run(8, nil, func(string) bool { return false })
	assert.Empty(t, p.Problems(nil))
	run(1000, nil, func(string) bool { return true })
	assert.Len(t, p.Problems(nil), maxProblems)
}

func TestMap_JudgesPairsOfHosts(t *testing.T) {
	nodes := []string{"a1", "a2", "b1", "c1", "dead", "far"}
	rows := []*messages.WorkerRow{{Host: "a"}, {Host: "a"}, {Host: "b"}, {Host: "c"}, {Host: "d"}, {Host: "f", Dc: "2"}}
	cut := func(peer string) *messages.PeerProblem { return &messages.PeerProblem{Peer: peer} }
	slow := func(peer string, ms int64) *messages.PeerProblem {
		return &messages.PeerProblem{Peer: peer, Kind: messages.PeerProblem_SLOW, RoundTripMicros: 1000 * ms}
	}
	full := func(peer string) *messages.PeerProblem {
		return &messages.PeerProblem{Peer: peer, Kind: messages.PeerProblem_SATURATED, BytesPerSecond: 1e6}
	}
	type reports = map[string]*messages.PeerProblem
	for name, c := range map[string]struct {
		reports reports
		want    string
	}{
		"workers of one host": {
			reports{"a1": cut("b1"), "a2": cut("b1"), "b1": cut("a1")}, "s between a (a1, a2) and b (b1), although",
		},
		"a dead worker":          {reports{"a1": cut("dead"), "b1": cut("dead"), "c1": full("dead")}, ""},
		"another datacenter":     {reports{"a1": slow("far", 100)}, ""},
		"slow even for that":     {reports{"a1": slow("far", 900)}, "900 ms between a (a1) and f (far)"},
		"a backlog behind a cut": {reports{"a1": cut("b1"), "b1": full("a1")}, "is cut"},
		"a full link is not slow": {
			reports{"a1": full("b1"), "c1": slow("a2", 100)},
			"the network is the bottleneck: content is queued from a (a1) to b (b1) at 8.0 Mbit/s",
		},
		"a common receiver": {reports{"a1": full("b1"), "c1": full("b1")}, "link of b is the bottleneck"},
	} {
		t.Run(name, func(t *testing.T) {
			m, now := NewMap(), time.Unix(1000, 0)
			for range 10 {
				now = now.Add(time.Second)
				for _, node := range []string{"a1", "a2", "b1", "c1", "far"} {
					m.Heard(node, now)
				}
			}
			for node, p := range c.reports {
				m.Report(&messages.NetworkReport{Node: node, Problems: []*messages.PeerProblem{p}}, now)
			}
			s, _ := m.Evaluate("a1", nodes, rows, now)
			if c.want == "" {
				assert.Nil(t, s)
				return
			}
			require.Len(t, Warnings(s), 1)
			assert.Contains(t, Warnings(s)[0].Text, c.want)
		})
	}
}
