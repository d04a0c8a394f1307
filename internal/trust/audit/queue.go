package audit

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tiercel/httpapi/api"
	"tiercel/internal/env"
)

// Limits on the data records that wait for the disk. An owner can always queue minQueued, whatever the others do.
const (
	minQueued    = 256
	maxQueued    = 16 << 10
	maxAllQueued = 64 << 10
	// In a queue of the class watched, reads leave room for writes, and writes for the requests in flight.
	maxQueuedForReads  = maxQueued / 2
	maxQueuedForWrites = maxQueued * 3 / 4
)

// sumEvery is how often Run checks for refusal windows that have ended.
const sumEvery = 5 * time.Second

// dropped is the outcome of a record that stands for lost ones.
const dropped = "dropped"

// unprotected is the outcome of a record that stands for watched access whose records have the class data.
const unprotected = "unprotected"

// queue holds what a series gets in the background.
type queue struct {
	refusals
	records []api.AuditRecord
	lost    api.AuditRecord // counts the dropped records
}

// queueOf needs l.mu.
func (l *Log) queueOf(k key) *queue {
	if l.queues[k] == nil {
		l.queues[k] = &queue{lost: api.AuditRecord{
			Name: "node", Affected: k.owner, Route: "record data access", Outcome: dropped,
		}}
	}
	return l.queues[k]
}

// Refuse records a denied request. It does not wait for the disk, so denied callers cannot pile up requests while the
// disk hangs.
func (l *Log) Refuse(a api.AuditRecord) {
	a.Kind = api.AuditRefusal
	clean(&a)
	l.mu.Lock()
	defer l.mu.Unlock()
	if q := l.queueOf(keyOf(&a)); q.note(&a) {
		l.enqueue(q, a) // at most one for each row of q.refusals
	}
}

func (l *Log) queueData(a api.AuditRecord) {
	k := l.keyFor(&a)
	bytes := 0
	clean(&a)
	if k.class == watched {
		bytes = cost(&a)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// Beyond its allowance, watched access is still recorded, but in the class that rotation may remove at any age.
	if k.class == watched && !l.protect(l.queueOf(k), &a, bytes) {
		k.class = data
	}
	q := l.queueOf(k)
	// The limit on all queues together applies only to the class data, and only beyond an owner's minQueued. So the
	// access of other tenants cannot cause a watched record to be dropped.
	if len(q.records) >= maxQueued || (k.class == data && len(q.records) >= minQueued && l.queued >= maxAllQueued) {
		l.drop(q, &a)
		return
	}
	l.queued++
	l.enqueue(q, a)
}

// protect charges a watched access to its allowance, and reports whether q takes its record. Otherwise q counts it, in
// one line for each credential and Window. It needs l.mu.
func (l *Log) protect(q *queue, a *api.AuditRecord, bytes int) bool {
	// Admit stops a writer at a load of 1. Only denied requests and links, which it cannot stop, reach 2.
	w := l.allowances[watched]
	maxLoad := 2.0
	room := maxQueued
	// Admit never stops a read, so reads lose their protection as soon as their own allowance is used up.
	if isRead(a) {
		w = l.allowances[watchedReads]
		maxLoad = 1
		room = maxQueuedForReads
	}
	if account := accountOf(a); w.load(account) < maxLoad && len(q.records) < room {
		w.charge(account, float64(bytes))
		return true
	}
	count := api.AuditRecord{
		At: a.At, Principal: a.Principal, Name: a.Name, Tenant: a.Tenant, CreatedBy: a.CreatedBy, Affected: a.Affected,
		Route: "record data access", Outcome: unprotected,
	}
	if q.note(&count) {
		l.enqueue(q, count)
	}
	return false
}

func (l *Log) enqueue(q *queue, a api.AuditRecord) {
	q.records = append(q.records, a)
	select {
	case l.wake <- struct{}{}:
	default: // it is awake
	}
}

// drop counts a lost record, which may itself be a count. It needs l.mu.
func (l *Log) drop(q *queue, a *api.AuditRecord) {
	if q.lost.Repeated == 0 || a.At.Before(q.lost.At) {
		q.lost.At = a.At
	}
	l.lostAt = l.env.Now()
	q.lost.Until = l.lostAt.UTC()
	q.lost.Repeated += cmp.Or(a.Repeated, 1)
}

// Run writes the queued records until ctx ends.
func (l *Log) Run(ctx context.Context, e env.Env) error {
	const gather = 20 * time.Millisecond // so that one write takes many records
	for e.Sleep(ctx, gather) {
		e.WaitFor(ctx, sumEvery, l.wake)
		l.Flush(e.Now())
	}
	return nil
}

// Flush writes the queued records, and the sums of windows that have ended. It also refills the allowances.
func (l *Log) Flush(now time.Time) {
	l.flush(func(r *refusals) []api.AuditRecord { return r.over(now) })
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.allowances {
		w.decay(now)
	}
}

func (l *Log) flush(sums func(*refusals) []api.AuditRecord) {
	due := map[key][]api.AuditRecord{}
	defer l.requeue(due)
	shrunk := l.takeQueued(due, sums)
	for k, records := range due {
		if len(records) > 0 {
			l.write(l.seriesOf(k), records...)
		}
		delete(due, k)
	}
	for _, s := range shrunk {
		l.trim(s)
	}
}

// requeue keeps the records that a panic has left unwritten for the next flush.
func (l *Log) requeue(due map[key][]api.AuditRecord) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k, records := range due {
		q := l.queueOf(k)
		l.queued += len(records)
		q.records = slices.Concat(records, q.records)
		for i := maxQueued; i < len(q.records); i++ {
			l.drop(q, &q.records[i])
		}
		q.records = q.records[:min(len(q.records), maxQueued)]
	}
}

// takeQueued moves the content of the queues into due, and returns the series to be trimmed.
func (l *Log) takeQueued(due map[key][]api.AuditRecord, sums func(*refusals) []api.AuditRecord) []*series {
	l.mu.Lock()
	defer l.mu.Unlock()
	shrunk := l.shrunk
	for k, q := range l.queues {
		due[k] = append(q.records, sums(&q.refusals)...)
		q.records = nil
		if q.lost.Repeated > 0 {
			due[k] = append(due[k], q.lost)
			q.lost.Repeated = 0
		}
		// A queue with an open window of refusals must stay, because it holds their counts.
		if len(q.rows) == 0 {
			delete(l.queues, k)
		}
	}
	l.queued = 0
	l.shrunk = nil
	return shrunk
}

func (l *Log) trim(s *series) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.trim(); err != nil {
		l.log.Warn("old audit records cannot be removed", "error", err)
	}
}
