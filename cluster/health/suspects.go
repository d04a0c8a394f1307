package health

import "time"

// A suspicion lasts suspectFor, and then until the worker reports again. It doubles with each relapse, up to
// suspectForMost. A worker that was trusted for resetAfter starts again at suspectFor.
const (
	suspectFor     = 3 * time.Second
	suspectForMost = time.Minute
	resetAfter     = time.Minute
)

// Suspects are the workers that get no new data for now, because a write to them failed. The zero value
// is ready.
type Suspects struct{ workers map[string]*suspicion }

type suspicion struct {
	reason string    // empty: the worker is trusted again
	since  time.Time // suspected, or trusted
	wait   time.Duration
}

// Suspect records a failed write to node, reported by the worker by ("" for the master). It returns the length of the
// new suspicion, or 0 if there is no new one. Reports from suspects are ignored; otherwise two workers that cannot
// reach each other would both be excluded.
func (s *Suspects) Suspect(node, by, reason string, now time.Time) (wait time.Duration) {
	if s.Reason(by) != "" {
		return 0
	}
	w := s.workers[node]
	switch {
	case w == nil || (w.reason == "" && now.Sub(w.since) >= resetAfter):
		w = &suspicion{wait: suspectFor}
	case w.reason == "":
		w.wait = min(2*w.wait, suspectForMost)
	// A further failure restarts a running suspicion, but is no relapse.
	default:
		w.since = now
		w.reason = reason
		return 0
	}
	if s.workers == nil {
		s.workers = make(map[string]*suspicion)
	}
	w.since = now
	w.reason = reason
	s.workers[node] = w
	return w.wait
}

// MarkAlive records a sign of life from a worker, and ends its suspicion if the wait is over.
func (s *Suspects) MarkAlive(node string, now time.Time) {
	if w := s.workers[node]; w != nil && w.reason != "" && now.Sub(w.since) >= w.wait {
		w.since = now
		w.reason = ""
	}
}

// Reason returns why a worker is suspected, or "".
func (s *Suspects) Reason(node string) string {
	if w := s.workers[node]; w != nil {
		return w.reason
	}
	return ""
}
