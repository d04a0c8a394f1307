package network

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"tiercel/messages"
)

// A test sends TestBytes from one node to another, and is cancelled after TestLimit.
const (
	TestBytes = 1 << 20
	TestLimit = 2 * time.Second
)

const (
	// A link is slow below slowRate, if the reference is slowFactor times as fast and reaches usableRate, in
	// slowAfter comparisons. The rates are bytes per second.
	slowRate, usableRate  = 2 << 20, 1 << 20
	slowFactor, slowAfter = 5, 2
	// It has recovered after fastAfter comparisons in a row. That number doubles with each relapse.
	fastAfter, fastAfterMost = 3, 96
	// retestAfter is the pause between two comparisons of a link, and recoveryPause that of a link that recovers.
	retestAfter, recoveryPause = 10 * time.Second, 3 * time.Second
	// A link is first compared if it still looks slow after compareAfter, because the reports of its traffic lag behind
	// the start of a transfer. An unconfirmed doubt ends after doubtFor.
	compareAfter, doubtFor = 1500 * time.Millisecond, 5 * time.Second
	// maxBackoff limits the pause of all tests while the references are slow, too.
	maxBackoff = time.Minute
	// forgetAfter is how long a slow result counts.
	forgetAfter = 30 * time.Minute
)

// Endpoint is a worker with the traffic of its host.
type Endpoint struct {
	Node, Host, DC string
	In, Out        uint64 // bytes per second, of all processes; 0: not known
}

// link is one direction of a host's connection to the network.
type link struct {
	host     string
	outbound bool
}

type linkState struct {
	verdict            *messages.SlowLink // nil unless it is slow
	slow, fast, needed int                // comparisons in a row, and the fast ones that end the verdict
	slowAt, due        time.Time
}

// comparison is two simultaneous tests with the same partner: of the link, and of a reference host.
type comparison struct {
	link
	state   *linkState
	since   time.Time
	tests   [2]*messages.TestLink
	results [2]*messages.TestLinkReply
}

// SlowLinks finds hosts whose link is much slower than the others (docs/design.md "Slow links"). It runs one
// comparison at a time.
type SlowLinks struct {
	links   map[link]*linkState
	reports map[string]report
	doubts  map[link]time.Time // since when transfers wait at a link that carries little
	running *comparison
	number  uint64 // of the newest comparison
	backoff time.Duration
	due     time.Time
}

// NewSlowLinks returns a SlowLinks that trusts all links.
func NewSlowLinks() *SlowLinks {
	return &SlowLinks{
		links: make(map[link]*linkState), reports: make(map[string]report), doubts: make(map[link]time.Time),
	}
}

func (s *SlowLinks) state(l link) *linkState {
	if s.links[l] == nil {
		s.links[l] = &linkState{needed: fastAfter}
	}
	return s.links[l]
}

// Report replaces a node's report.
func (s *SlowLinks) Report(r *messages.NetworkReport, now time.Time) {
	s.reports[r.Node] = report{r, now}
}

// Adopt takes over the verdicts of the previous master.
func (s *SlowLinks) Adopt(verdicts []*messages.SlowLink, now time.Time) {
	for _, v := range verdicts {
		state := s.state(link{v.Host, v.Outbound})
		state.verdict = v
		state.slowAt = now
		state.due = now.Add(retestAfter)
	}
}

// Verdict returns nil unless the link of a host is slow.
func (s *SlowLinks) Verdict(host string) *messages.SlowLink {
	for _, outbound := range []bool{false, true} {
		if state := s.links[link{host, outbound}]; state != nil && state.verdict != nil {
			return state.verdict
		}
	}
	return nil
}

// Next returns the tests to start now, if any. workers are those that have just reported, in a stable order.
func (s *SlowLinks) Next(workers []Endpoint, now time.Time) []*messages.TestLink {
	if (s.running != nil && now.Sub(s.running.since) < 2*TestLimit) || now.Before(s.due) {
		return nil
	}
	// A comparison that has not ended by now has lost a reply, and is abandoned.
	s.running = nil
	maps.DeleteFunc(s.reports, func(_ string, r report) bool { return now.Sub(r.at) >= freshFor })
	maps.DeleteFunc(s.links, func(_ link, l *linkState) bool {
		// A link that was never slow is kept only for its due time, which spaces out its comparisons.
		return now.Sub(l.slowAt) >= forgetAfter && now.Sub(l.due) >= maxBackoff
	})
	for _, l := range s.candidates(workers, now) {
		target := workers[slices.IndexFunc(workers, func(w Endpoint) bool { return w.Host == l.host })]
		seen := map[string]bool{l.host: true}
		var others []string
		for _, w := range workers {
			// A host that is far away or slow itself would distort the comparison.
			if w.DC == target.DC && !seen[w.Host] && s.Verdict(w.Host) == nil {
				seen[w.Host] = true
				others = append(others, w.Node)
			}
		}
		state := s.state(l)
		// A comparison needs two other hosts: the partner at the far end of both transfers, and the reference.
		if state.due = now.Add(retestAfter); len(others) < 2 {
			continue
		}
		if v := state.verdict; v != nil {
			// A recovery needs both directions: a congested one loses the acknowledgements of the other.
			l.outbound = v.Outbound != (state.fast%2 == 1)
		}
		s.number++
		s.running = &comparison{link: l, state: state, since: now}
		// Partner and reference rotate, so that successive results do not depend on the same two hosts. The number of a
		// test is twice that of the comparison, plus 1 for the reference.
		partner := others[int(s.number)%len(others)]
		reference := others[int(s.number+1)%len(others)]
		for i, node := range []string{target.Node, reference} {
			t := &messages.TestLink{Number: 2*s.number + uint64(i), From: partner, To: node}
			if l.outbound {
				t.From = node
				t.To = partner
			}
			s.running.tests[i] = t
		}
		return s.running.tests[:]
	}
	return nil
}

// candidates returns the links that are due for a comparison, the most urgent first: those that were slow, and those at
// which transfers wait although they carry little.
func (s *SlowLinks) candidates(workers []Endpoint, now time.Time) (due []link) {
	hostOf := make(map[string]string)
	waiting := make(map[link]int)
	traffic := trafficOf(workers)
	for _, w := range workers {
		hostOf[w.Node] = w.Host
	}
	for _, w := range workers {
		// An overdue transfer casts doubt on both of its ends, unless one of them is known to be slow.
		for _, peer := range s.reports[w.Node].GetWaiting() {
			if to := hostOf[peer]; to != "" && to != w.Host && s.Verdict(to) == nil && s.Verdict(w.Host) == nil {
				waiting[link{w.Host, true}]++
				waiting[link{to, false}]++
			}
		}
	}
	maps.DeleteFunc(s.doubts, func(l link, since time.Time) bool {
		return traffic[l] >= slowRate || (waiting[l] == 0 && now.Sub(since) >= doubtFor)
	})
	for _, w := range workers {
		for _, l := range []link{{w.Host, false}, {w.Host, true}} {
			state := cmp.Or(s.links[l], &linkState{})
			doubted := state.verdict != nil || state.slow > 0
			if waiting[l] > 0 && traffic[l] < slowRate {
				s.doubts[l] = cmp.Or(s.doubts[l], now)
				doubted = doubted || now.Sub(s.doubts[l]) >= compareAfter
			}
			// If the traffic is unknown (0), a test cannot tell a slow link from a busy one.
			if doubted && traffic[l] > 0 && !now.Before(state.due) && !slices.Contains(due, l) {
				due = append(due, l)
			}
		}
	}
	slices.SortStableFunc(due, func(a, b link) int {
		x := s.state(a)
		y := s.state(b)
		// A link with an unconfirmed slow result comes first, then the one that is due longest. Ties go to the link
		// with more waiting transfers, and then with less traffic.
		return cmp.Or(cmp.Compare(y.slow, x.slow), x.due.Compare(y.due), cmp.Compare(waiting[b], waiting[a]),
			cmp.Compare(traffic[a], traffic[b]))
	})
	return due
}

func trafficOf(workers []Endpoint) map[link]uint64 {
	traffic := make(map[link]uint64)
	for _, w := range workers {
		in := link{w.Host, false}
		out := link{w.Host, true}
		traffic[in] = max(traffic[in], w.In)
		traffic[out] = max(traffic[out], w.Out)
	}
	return traffic
}

// Tested records the result of a test, and judges the link when the comparison is complete.
func (s *SlowLinks) Tested(r *messages.TestLinkReply, workers []Endpoint, now time.Time) {
	c := s.running
	if c == nil || r.Number/2 != s.number {
		return
	}
	if c.results[r.Number%2] = r; c.results[0] == nil || c.results[1] == nil {
		return
	}
	s.running = nil
	traffic := trafficOf(workers)[c.link]
	reference := c.results[1].BytesPerSecond
	rate := max(c.results[0].BytesPerSecond, traffic) // on a busy link, a test gets only a share
	// If the reference is slow, too, the comparison proves nothing. All tests then pause for longer and longer.
	if max(c.results[0].BytesPerSecond, reference) < usableRate {
		s.due = now.Add(s.backoff)
		s.backoff = min(4*s.backoff+RoundEvery, maxBackoff)
	} else {
		s.backoff = 0
	}
	// A transfer without any progress indicates a cut, not a slow link.
	if traffic > 0 && c.results[0].Reached {
		c.state.evaluate(&messages.SlowLink{
			Host: c.host, Outbound: c.outbound, BytesPerSecond: rate, ReferenceBytesPerSecond: reference,
		}, now)
	}
}

// evaluate applies one comparison. A verdict ends only if the link itself has become faster, not if load slows the
// reference.
func (l *linkState) evaluate(m *messages.SlowLink, now time.Time) {
	rate := m.BytesPerSecond
	reference := m.ReferenceBytesPerSecond
	switch {
	case rate < slowRate && reference >= max(usableRate, slowFactor*rate):
		l.slow++
		l.fast = 0
		l.slowAt = now
		// One slow result is no verdict, but the link is compared again immediately.
		if l.verdict == nil && l.slow < slowAfter {
			l.due = now
			return
		}
		l.verdict = m
		l.slow = 0
	case l.verdict == nil:
		l.slow = 0
	// A result that is neither slow nor clearly faster matches no case, and leaves the counts as they are.
	case rate >= max(usableRate, 2*l.verdict.BytesPerSecond):
		l.fast++
		l.due = now.Add(recoveryPause)
		if l.fast >= l.needed {
			l.verdict = nil
			l.fast = 0
			l.needed = min(2*l.needed, fastAfterMost)
		}
	}
}
