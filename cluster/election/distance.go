package election

import (
	"slices"
	"time"
)

// distantMargin keeps the noise of one network from making a voter distant.
const distantMargin = 5 * time.Millisecond

// RoundTrip returns the round-trip time to a peer as a node has measured it, or 0 if it has no measurement.
type RoundTrip func(node, peer string) time.Duration

// MarkDistant sets Distant for the voters that need much longer than another voter to reach a majority: more than twice
// as long, plus distantMargin. Every write and every confirmed read waits for that time at the master.
//
// A voter that has too few measurements is neither distant nor compared with. So nothing is marked until the
// measurements arrive, and two voters that cannot reach each other do not count as near.
func MarkDistant(candidates []Candidate, measured RoundTrip) {
	var voters []string
	for _, c := range candidates {
		if c.Voter {
			voters = append(voters, c.Node)
		}
	}
	needs := make(map[string]time.Duration, len(voters))
	var least time.Duration
	for _, node := range voters {
		if trip, known := majorityTrip(node, voters, measured); known {
			needs[node] = trip
			least = shorter(least, trip)
		}
	}
	for i, c := range candidates {
		candidates[i].Distant = needs[c.Node] > 2*least+distantMargin
	}
}

// majorityTrip returns the time in which node hears from enough other voters to form a majority with them.
func majorityTrip(node string, voters []string, measured RoundTrip) (trip time.Duration, known bool) {
	var trips []time.Duration
	for _, peer := range voters {
		// A measurement is one probe, which a busy node can only make longer. So the shorter of the two is closer to
		// the truth.
		if trip := shorter(measured(node, peer), measured(peer, node)); peer != node && trip > 0 {
			trips = append(trips, trip)
		}
	}
	others := len(voters) / 2
	if others == 0 || len(trips) < others {
		return 0, false
	}
	slices.Sort(trips)
	return trips[others-1], true
}

// shorter returns the shorter of two times, of which 0 means unknown.
func shorter(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
