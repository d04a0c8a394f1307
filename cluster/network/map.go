package network

import (
	"maps"
	"slices"
	"time"

	"tiercel/messages"
)

const (
	// freshFor is how long a report, or a sign of life, is valid. It is shorter than the confirmation of a cut, so a
	// dead worker is known as such before its peers report it.
	freshFor = 4 * RoundEvery
	// steadyAfter is how long a worker must have been alive before lost probes count. Its peers reconnect meanwhile.
	steadyAfter = 8 * RoundEvery
)

// Map is the master's view of the network.
type Map struct {
	reports map[string]report
	alive   map[string]period
}

type report struct {
	*messages.NetworkReport
	at time.Time
}

// period is a time in which a worker was heard without a gap.
type period struct{ first, last time.Time }

// NewMap returns an empty Map.
func NewMap() *Map { return &Map{reports: make(map[string]report), alive: make(map[string]period)} }

// Heard records a sign of life, which is due every second.
func (m *Map) Heard(node string, now time.Time) {
	p := m.alive[node]
	if !m.isAlive(node, now) {
		p.first = now
	}
	m.alive[node] = period{p.first, now}
}

// Report replaces a node's report.
func (m *Map) Report(r *messages.NetworkReport, now time.Time) { m.reports[r.Node] = report{r, now} }

func (m *Map) isAlive(node string, now time.Time) bool { return now.Sub(m.alive[node].last) < freshFor }

func (m *Map) isSteady(node string, now time.Time) bool {
	return m.isAlive(node, now) && now.Sub(m.alive[node].first) >= steadyAfter
}

// Cuts has, for each worker, the workers with which it cannot exchange messages.
type Cuts map[string][]string

// Between reports whether two workers are cut from each other.
func (c Cuts) Between(a, b string) bool { return slices.Contains(c[a], b) }

// finding is a reported problem between two workers that are alive.
type finding struct {
	*messages.PeerProblem
	node     string
	from, to *messages.WorkerRow
}

// Evaluate returns the status, which is nil without any problem, and the cuts. nodes is sorted, and rows belongs to it.
func (m *Map) Evaluate(
	master string, nodes []string, rows []*messages.WorkerRow, now time.Time,
) (*messages.NetworkStatus, Cuts) {
	maps.DeleteFunc(m.reports, func(_ string, r report) bool { return now.Sub(r.at) >= freshFor })
	rowOf := func(node string) *messages.WorkerRow {
		if i, ok := slices.BinarySearch(nodes, node); ok && rows[i].State != messages.WorkerState_LEFT {
			return rows[i]
		}
		return nil
	}
	var findings []finding
	cuts := Cuts{}
	for _, node := range slices.Sorted(maps.Keys(m.reports)) {
		for _, p := range m.reports[node].Problems {
			f := finding{p, node, rowOf(node), rowOf(p.Peer)}
			if f.from == nil || f.to == nil || !m.counts(f, master, now) {
				continue
			}
			findings = append(findings, f)
			if p.Kind == messages.PeerProblem_CUT && !cuts.Between(node, p.Peer) {
				cuts[node] = append(cuts[node], p.Peer)
				cuts[p.Peer] = append(cuts[p.Peer], node)
			}
		}
	}
	return statusOf(withoutEffects(findings, cuts), nodes, rows), cuts
}

// counts reports whether a finding is a problem of the network. It is not if a worker is or was down, or if the round
// trip is normal between datacenters: a Prober does not know locations, and applies slowNearby to all peers.
func (m *Map) counts(f finding, master string, now time.Time) bool {
	switch {
	// Saturation is found from queued content and not from lost probes, so it need not wait for steadyAfter.
	case f.Kind == messages.PeerProblem_SATURATED:
		return m.isAlive(f.Peer, now)
	case f.Kind == messages.PeerProblem_SLOW && f.from.Dc != f.to.Dc && f.RoundTripMicros < slowFar.Microseconds():
		return false
	// To the master, a worker that is cut from it looks dead. It is a cut only if another node reaches that worker.
	case f.node == master && !m.isAlive(f.Peer, now): // only another node can tell whether it is alive
		return slices.ContainsFunc(slices.Sorted(maps.Keys(m.reports)), func(witness string) bool {
			return slices.Contains(m.reports[witness].Reached, f.Peer)
		})
	}
	return m.isSteady(f.node, now) && m.isSteady(f.Peer, now)
}

// withoutEffects removes the findings that others explain: a backlog behind a cut, and late probes on a full link.
func withoutEffects(findings []finding, cuts Cuts) []finding {
	findings = slices.DeleteFunc(findings, func(f finding) bool {
		return f.Kind != messages.PeerProblem_CUT && cuts.Between(f.node, f.Peer)
	})
	full := make(map[string]bool)
	for _, f := range findings {
		if f.Kind == messages.PeerProblem_SATURATED {
			full[f.from.Host] = true
			full[f.to.Host] = true
		}
	}
	return slices.DeleteFunc(findings, func(f finding) bool {
		return f.Kind == messages.PeerProblem_SLOW && (full[f.from.Host] || full[f.to.Host])
	})
}
