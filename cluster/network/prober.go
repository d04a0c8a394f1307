package network

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"tiercel/messages"
)

// RoundEvery is the time between two rounds of probes, and between two reports.
const RoundEvery = time.Second

const (
	// A round probes routineProbes peers in turn, and up to repeatProbes whose state is in doubt or bad.
	routineProbes, repeatProbes = 3, 8
	// confirmAfter is the number of consecutive lost or late probes that make a problem.
	confirmAfter = 5
	// reachedAfter consecutive replies give a returning worker enough time to reach the master, too.
	reachedAfter = 10
	// A round trip is slow from slowNearby on, and between datacenters from slowFar on.
	slowNearby, slowFar = 50 * time.Millisecond, 400 * time.Millisecond
	// maxProblems limits the problems that a Prober, or a Backlogs, reports.
	maxProblems = 64
)

// Prober chooses the peers that one node probes, and judges the replies. It counts rounds instead of time, so a pause
// of this node makes no peer look cut. The zero value is ready.
type Prober struct {
	peers map[string]*probed
	round int
}

type probed struct {
	round                int           // of the newest probe
	lost, late, answered int           // consecutive probes; lost includes the one in flight
	roundTrip            time.Duration // of the newest reply
}

// cut needs more than confirmAfter, unlike slow, because lost includes the probe in flight.
func (s *probed) cut() bool  { return s.lost > confirmAfter }
func (s *probed) slow() bool { return s.late >= confirmAfter }

// inDoubt reports whether a problem has appeared and is not confirmed yet.
func (s *probed) inDoubt() bool { return !s.cut() && (s.lost > 0 || (s.late > 0 && !s.slow())) }

// Round returns the peers to probe now. peers is sorted, and the turn starts after self, so that nodes probe different
// peers. Those in hints are probed out of turn.
func (p *Prober) Round(self string, peers, hints []string) []string {
	if p.peers == nil {
		p.peers = make(map[string]*probed)
	}
	var chosen, doubtful, others []string
	first, _ := slices.BinarySearch(peers, self)
	for i := range min(routineProbes, len(peers)) {
		chosen = append(chosen, peers[(first+p.round*routineProbes+i)%len(peers)])
	}
	for _, node := range peers {
		if p.peers[node] == nil {
			p.peers[node] = &probed{}
		}
		switch s := p.peers[node]; {
		case slices.Contains(chosen, node):
		case s.inDoubt():
			doubtful = append(doubtful, node)
		case s.cut() || s.slow() || slices.Contains(hints, node):
			others = append(others, node)
		}
	}
	oldestFirst := func(a, b string) int { return cmp.Compare(p.peers[a].round, p.peers[b].round) }
	slices.SortStableFunc(doubtful, oldestFirst)
	slices.SortStableFunc(others, oldestFirst)
	repeats := slices.Concat(doubtful, others)
	chosen = append(chosen, repeats[:min(len(repeats), repeatProbes)]...)
	p.round++
	// A probe counts as lost until Answered resets the count. So lost > 0 means that the previous one got no reply.
	for _, node := range chosen {
		s := p.peers[node]
		if s.lost > 0 {
			s.answered = 0
		}
		s.round = p.round
		s.lost++
	}
	return chosen
}

// Answered records the reply to any earlier probe.
func (p *Prober) Answered(node string, roundTrip time.Duration) {
	s := p.peers[node]
	if s == nil {
		return
	}
	if s.lost > 0 { // after a pause many replies arrive together; they count once
		s.late++
		s.answered++
	}
	// Every reply was counted as late above. A fast one ends the series.
	if roundTrip < slowNearby {
		s.late = 0
	}
	s.lost = 0
	s.roundTrip = roundTrip
}

// Unanswered reports whether a probe of a peer has got no reply for a whole round, and no later one has either.
func (p *Prober) Unanswered(node string) bool {
	s := p.peers[node]
	return s != nil && s.lost > 1 // lost includes the probe in flight
}

// Problems returns the cut peers, then the slow ones, except those in skip. Recent cuts come first, so that nodes
// that are long gone do not displace them.
func (p *Prober) Problems(skip []string) []*messages.PeerProblem {
	var cut, slow []*messages.PeerProblem
	for _, node := range slices.Sorted(maps.Keys(p.peers)) {
		switch s := p.peers[node]; {
		case slices.Contains(skip, node):
		case s.cut():
			cut = append(cut, &messages.PeerProblem{Peer: node, Kind: messages.PeerProblem_CUT})
		case s.slow():
			slow = append(slow, &messages.PeerProblem{
				Peer: node, Kind: messages.PeerProblem_SLOW, RoundTripMicros: s.roundTrip.Microseconds(),
			})
		}
	}
	slices.SortStableFunc(cut, func(a, b *messages.PeerProblem) int {
		return cmp.Compare(p.peers[a.Peer].lost, p.peers[b.Peer].lost)
	})
	all := slices.Concat(cut, slow)
	return all[:min(len(all), maxProblems)]
}

// Reached returns those of the nodes that have answered their last reachedAfter probes, the newest of them at most two
// rounds ago. The master uses that to tell a worker that is cut from it from a dead one.
func (p *Prober) Reached(nodes []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		s := p.peers[node]
		return s == nil || s.answered < reachedAfter || s.lost > 0 || p.round-s.round > 2
	})
}
