package backlog

import (
	"math"
	"time"
)

// queue holds the uploads of one tenant.
type queue struct {
	uploads        int
	fresh, started []*Upload // waiting for their first part; for a later one. The longest wait is first.

	reading, storing int64   // the backlog, in bytes
	drained          float64 // bytes, decaying since drainedAt
	drainedAt        time.Time

	admittedAt time.Time // of the last first part
	vacancies  int       // completed uploads that no arrival has replaced
	grewAt     time.Time // of the last arrival without a vacancy, or the last failure

	served string // the owner that has had the last turn
	streak int    // its consecutive turns
}

// drain adds bytes that have left the backlog. It returns about the sum of the last targetDelay.
func (q *queue) drain(now time.Time, bytes int64) int64 {
	q.drained = q.drained*math.Exp(-float64(now.Sub(q.drainedAt))/float64(targetDelay)) + float64(bytes)
	q.drainedAt = now
	return int64(q.drained)
}

func (q *queue) waiting() int { return len(q.fresh) + len(q.started) }

// arrive counts a new upload, also a rejected one.
func (q *queue) arrive(now time.Time) {
	if q.vacancies > 0 {
		q.vacancies--
	} else {
		q.grewAt = now
	}
}

// overloaded reports whether uploads arrive faster than they complete. A fixed number of patient writers does not
// cause that, however long they wait.
func (q *queue) overloaded(now time.Time) bool {
	return now.Sub(q.grewAt) < growthPeriod && len(q.fresh) > 0 && now.Sub(q.fresh[0].since) >= standingDelay
}

// heavyOwners returns the owners that have at least an equal share of the new uploads that wait.
func (q *queue) heavyOwners() map[string]bool {
	waiting := map[string]int{}
	heavy := map[string]bool{}
	for _, u := range q.fresh {
		waiting[u.owner]++
	}
	for owner, n := range waiting {
		heavy[owner] = n*len(waiting) >= len(q.fresh)
	}
	return heavy
}

// takeTurn is next, but skips an owner that has had maxStreak consecutive turns if another one waits. Equal turns would
// spread the window over all principals, and under overload none of them would finish.
func (q *queue) takeTurn(now time.Time, window int64) *Upload {
	// next chooses from this copy of the queue, so that the real lines keep the skipped uploads.
	eligible := *q
	if q.streak >= maxStreak {
		eligible.fresh = without(q.served, q.fresh)
		eligible.started = without(q.served, q.started)
	}
	if eligible.waiting() == 0 {
		eligible = *q
	}
	u := eligible.next(now, window)
	if u.owner != q.served {
		q.served = u.owner
		q.streak = 0
	}
	q.streak++
	return u
}

// without returns the uploads of all other owners.
func without(owner string, uploads []*Upload) (others []*Upload) {
	for _, u := range uploads {
		if u.owner != owner {
			others = append(others, u)
		}
	}
	return others
}

// next returns the waiting upload that is served next. Finishing uploads go first, in the order of their admission.
// The others take turns. Under overload all new uploads share one turn, and the newest gets it, because its client has
// the most time left.
func (q *queue) next(now time.Time, window int64) *Upload {
	var fresh, finishing *Upload
	var freshSince time.Time
	switch {
	case q.overloaded(now):
		fresh = q.fresh[len(q.fresh)-1]
		// The shared turn has waited since the last admission, however long each upload has.
		freshSince = q.admittedAt
	case len(q.fresh) > 0:
		fresh = q.fresh[0]
		freshSince = q.fresh[0].since
		// An upload that has waited this long overtakes even the finishing ones, before its client times out.
		if now.Sub(freshSince) >= overdueAfter {
			return fresh
		}
	}
	for _, u := range q.started {
		// An upload is finishing if its rest fits into a few windows.
		if u.left() <= finishWindows*window && (finishing == nil || u.admittedAt.Before(finishing.admittedAt)) {
			finishing = u
		}
	}
	switch {
	case finishing != nil:
		return finishing
	case fresh == nil, len(q.started) > 0 && q.started[0].since.Before(freshSince):
		return q.started[0]
	}
	return fresh
}

// storePace measures how fast a node stores parts while it has any. A full link slows that as much as it slows the
// clients, so it tells a full link from a slow client.
type storePace struct {
	parts          int       // being stored
	since          time.Time // the last one ended, or the first one began
	bytes, seconds float64   // of the recent parts
}

func (p *storePace) begin(now time.Time) {
	p.parts++
	if p.parts == 1 {
		p.since = now
	}
}

func (p *storePace) end(now time.Time, bytes int64) {
	const keep = 0.75
	p.bytes = keep*p.bytes + float64(bytes)
	p.seconds = keep*p.seconds + now.Sub(p.since).Seconds()
	p.parts--
	p.since = now
}

// keptUp reports whether a client that sent these bytes within readLease is about as fast as the node stores.
func (p *storePace) keptUp(bytes int64) bool {
	// This compares the two rates without dividing. It is true while nothing has been stored yet.
	return float64(bytes)*p.seconds*slowFactor >= p.bytes*readLease.Seconds()
}
