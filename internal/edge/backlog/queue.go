package backlog

import (
	"math"
	"time"
)

// queue holds the uploads of one owner.
type queue struct {
	uploads        int
	fresh, started []*Upload // waiting for their first part; for a later one. The longest wait is first.

	reading, storing int64   // the backlog, in bytes
	drained          float64 // bytes, decaying since drainedAt
	drainedAt        time.Time

	admittedAt time.Time // of the last first part
	vacancies  int       // completed uploads that no arrival has replaced
	grewAt     time.Time // of the last arrival without a vacancy, or the last failure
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

// next returns the waiting upload that is served next. Finishing uploads go first, in the order of their admission.
// The others take turns. Under overload all new uploads share one turn, and the newest gets it, because its client has
// the most time left.
func (q *queue) next(now time.Time, window int64) *Upload {
	var fresh, finishing *Upload
	var freshSince time.Time
	switch {
	case q.overloaded(now):
		fresh, freshSince = q.fresh[len(q.fresh)-1], q.admittedAt
	case len(q.fresh) > 0:
		fresh, freshSince = q.fresh[0], q.fresh[0].since
	}
	if fresh != nil && now.Sub(freshSince) >= overdueAfter {
		return fresh
	}
	for _, u := range q.started {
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
