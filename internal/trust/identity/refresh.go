package identity

import (
	"context"
	"sync"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// minInterval limits the rate of all reads.
	minInterval = 5 * time.Millisecond
	// Unknown credentials cause one read in each unknownInterval, after a burst of unknownBurst.
	unknownInterval = 100 * time.Millisecond
	unknownBurst    = 20
	// maxUnknown limits the requests with unknown credentials that wait for a read. They hold no request slot.
	maxUnknown = 256
	// retryInterval is the time from the start of a failed read to the next one.
	retryInterval = 250 * time.Millisecond
	// unknownTimeout limits the wait of a request with an unknown credential, and refreshTimeout that of Refresh.
	unknownTimeout = 3 * time.Second
	refreshTimeout = 30 * time.Second
	// maxPages ends a read that does not catch up. The next one continues it.
	maxPages = 1024
)

// leased is the result of a read.
type leased struct {
	table        *access.Table // nil before the first
	began, until time.Time
	changed      chan struct{} // closed when another table replaces this one
}

// round is one read, shared by all who asked for it before it began.
type round struct {
	want         func() // closes wanted
	wanted, done chan struct{}
	err          error
	due          time.Time // from when unknown credentials may ask for it; guarded by pacer.mu
}

func newRound() *round {
	r := &round{wanted: make(chan struct{}), done: make(chan struct{})}
	r.want = sync.OnceFunc(func() { close(r.wanted) })
	return r
}

// pacer is a token bucket for the reads that unknown credentials cause.
type pacer struct {
	mu   sync.Mutex
	last time.Time // when the newest round was due
}

// delay returns the time until r is due, at most unknownInterval.
func (p *pacer) delay(r *round, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.due.IsZero() {
		// Idle time is saved, up to a burst. It moves due into the past, so the delay can be negative.
		saved := min(max(now.Sub(p.last), 0), unknownBurst*unknownInterval)
		r.due = now.Add(unknownInterval - saved)
		p.last = r.due
	}
	return r.due.Sub(now)
}

// Run refreshes the table until ctx ends.
func (d *Directory) Run(ctx context.Context, e env.Env) error {
	follower := &access.Follower{Unseal: d.unseal}
	for ctx.Err() == nil {
		began, interval := d.runRound(ctx, follower)
		// A caller that wants the next round ends this wait early, but not the pause of minInterval below.
		e.WaitFor(ctx, max(0, began.Add(interval).Sub(e.Now())), d.next.Load().wanted)
		if pause := began.Add(minInterval).Sub(e.Now()); pause > 0 {
			e.Sleep(ctx, pause)
		}
	}
	return nil
}

// runRound reads and publishes the table. It returns when it began, and the interval from then to the next round.
func (d *Directory) runRound(ctx context.Context, f *access.Follower) (began time.Time, interval time.Duration) {
	// Swap before the read begins. A later caller then waits for the next round, and never gets a table that was read
	// before its call.
	r := d.next.Swap(newRound())
	defer close(r.done)
	r.err = context.Canceled // after a panic, the waiters must not take the old table for a fresh one
	began = d.cfg.Env.Now()
	interval = retryInterval
	table, page, err := d.read(ctx, f)
	if err == nil {
		d.publish(&leased{table: table, began: began, until: began.Add(access.Lease(page))})
		interval = access.RefreshInterval(page)
	}
	r.err = err
	return began, interval
}

func (d *Directory) unseal(row *messages.AccessRow) ([]byte, error) {
	if d.Unseal == nil {
		return nil, model.Errorf(model.CodeUnavailable, "unseal", "this node has no sealing key")
	}
	return d.Unseal(row)
}

func (d *Directory) read(ctx context.Context, f *access.Follower) (*access.Table, *messages.AccessPage, error) {
	for range maxPages {
		page, err := d.cfg.Cluster.ReadAccess(ctx, f.After())
		if err != nil {
			return nil, nil, err
		}
		// The follower returns no table until it has all pages up to the catalog's current state.
		if table := f.Apply(page); table != nil {
			return table, page, nil
		}
	}
	return nil, nil, model.Errorf(model.CodeUnavailable, "read credentials", "they change faster than they are read")
}

func (d *Directory) publish(l *leased) {
	before := d.current.Load()
	// A read without changes returns the same table, and only renews the lease. Waiters are woken after the store, so
	// that they find the new table.
	if l.changed = before.changed; l.table != before.table {
		l.changed = make(chan struct{})
		defer close(before.changed)
	}
	d.current.Store(l)
}

// Last returns the newest table even if its lease has ended, or nil before the first. It must not authenticate clients.
func (d *Directory) Last() *access.Table { return d.current.Load().table }

// Changed returns a channel that is closed at the next change of the table.
func (d *Directory) Changed() <-chan struct{} { return d.current.Load().changed }

// Table returns the cluster's table, or unavailable without a lease. The lease follows the directory's own clock,
// because the time of a request may be old, or not monotonic.
func (d *Directory) Table(time.Time) (*access.Table, error) { return d.valid() }

func (d *Directory) valid() (*access.Table, error) {
	l := d.current.Load()
	if l.table == nil || !d.cfg.Env.Now().Before(l.until) {
		return nil, unconfirmed(nil)
	}
	return l.table, nil
}

func unconfirmed(cause error) error {
	return &model.Error{Code: model.CodeUnavailable, Op: "authenticate", Err: cause,
		Message: "this node cannot check the credentials of the cluster, because it reaches no master with a " +
			"quorum; try again, or ask another node"}
}

// Refresh returns the table of a read that began after the call, or unavailable. It is for authenticated callers.
func (d *Directory) Refresh(ctx context.Context) (*access.Table, error) {
	return d.await(ctx, d.next.Load(), refreshTimeout)
}

// TableSince returns the table of a read that began after a moment, or unavailable. Its timeout counts from that
// moment, so that any number of calls for one moment take no longer than one. It is for callers that are not
// authenticated yet, and limits their number and the rate of their reads.
func (d *Directory) TableSince(moment time.Time) (*access.Table, error) {
	if d.current.Load().began.After(moment) {
		return d.valid()
	}
	// The counter is also incremented for a caller that is rejected here.
	defer d.unknown.Add(-1)
	if d.unknown.Add(1) > maxUnknown {
		return nil, model.Errorf(model.CodeUnavailable, "authenticate",
			"this node does not know the credential, and is checking too many other unknown ones; try again")
	}
	ctx := context.Background()
	clock := d.cfg.Env
	r := d.next.Load()
	left := func() time.Duration { return unknownTimeout - max(0, clock.Now().Sub(moment)) }
	// If the rate limit would start the read only after the timeout, fail now. The error is unavailable and not
	// unauthenticated, because the credential may be valid.
	if delay := d.pacer.delay(r, clock.Now()); delay > left() {
		return nil, unconfirmed(nil)
	} else if delay > 0 {
		// The round may begin earlier for another reason, and then serves this caller, too.
		clock.WaitFor(ctx, delay, r.done)
	}
	return d.await(ctx, r, left())
}

// await requests a round and waits for it. It checks the lease afterwards, because a slow read may have used it up.
func (d *Directory) await(ctx context.Context, r *round, timeout time.Duration) (*access.Table, error) {
	r.want()
	if !d.cfg.Env.WaitFor(ctx, max(0, timeout), r.done) {
		return nil, unconfirmed(ctx.Err())
	}
	if r.err != nil {
		return nil, unconfirmed(r.err)
	}
	return d.valid()
}
