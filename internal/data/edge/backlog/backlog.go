package backlog

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/internal/data/credit"
	"tiercel/internal/env"
)

// Backlog holds the queues of a node. It is safe for concurrent use.
type Backlog struct {
	env   env.Env
	ready func() (bool, string)

	mu     sync.Mutex
	queues map[string]*queue // by tenant; each has an upload
	pace   storePace

	storing int64          // bytes of all tenants
	path    reads.Estimate // of the stored parts
}

// New returns an empty backlog. If ready keeps reporting false, uploads stop waiting, so they get the node's error.
func New(e env.Env, ready func() (ok bool, reason string)) *Backlog {
	return &Backlog{env: e, ready: ready, queues: make(map[string]*queue)}
}

// Upload is one body. Its reader calls Await and Send for each part, and then Close.
type Upload struct {
	backlog    *Backlog
	owner      string // a credit.Owner
	queue      *queue
	size, sent int64     // size is -1 if unknown
	admittedAt time.Time // zero before the first part

	since   time.Time     // of the current wait or read
	part    int64         // bytes that it waits for, or was granted
	ended   chan struct{} // receives when the current wait ends
	outcome error         // of that wait

	reading    int64        // its share of queue.reading
	stopLease  func() bool  // stops the timer that ends reading
	leaseBytes int64        // that its client can send within readLease
	received   atomic.Int64 // bytes during the lease
}

// left returns the bytes that are still to be sent. A body of unknown length is assumed to be half done.
func (u *Upload) left() int64 {
	if u.size < 0 {
		return max(u.sent, firstLeaseBytes)
	}
	return u.size - u.sent
}

func errFull() error {
	return model.Errorf(model.CodeOverloaded, "admit upload", "too many uploads wait on this node; try again")
}

// full reports whether the node has no room for another waiting upload, and q has used its share.
func (b *Backlog) full(q *queue) bool {
	if len(q.fresh) < max(1, maxWaiting/len(b.queues)) {
		return false
	}
	waiting := 0
	for _, other := range b.queues {
		waiting += len(other.fresh)
	}
	return waiting >= maxWaiting
}

// Expect returns overloaded if the owner has used its share of a full queue. It is for a client that has not sent its
// body yet.
func (b *Backlog) Expect(owner string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if q := b.queues[credit.TenantOf(owner)]; q != nil && b.full(q) && q.heavyOwners()[owner] {
		q.arrive(b.env.Now())
		return errFull()
	}
	return nil
}

// Overloaded reports whether a tenant's uploads arrive faster than they complete.
func (b *Backlog) Overloaded(tenant string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[tenant]
	return q != nil && q.overloaded(b.env.Now())
}

// Open adds an upload of size bytes (-1 if unknown). A full queue rejects the oldest upload of its heavy owners, whose
// client has most likely left. The new client might send its whole body before it reads a rejection.
func (b *Backlog) Open(owner string, size int64) *Upload {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[credit.TenantOf(owner)]
	if q == nil {
		q = new(queue)
		b.queues[credit.TenantOf(owner)] = q
	}
	for b.full(q) {
		heavy := q.heavyOwners()
		oldest := slices.IndexFunc(q.fresh, func(u *Upload) bool { return heavy[u.owner] })
		q.fresh[oldest].endWait(errFull())
	}
	q.uploads++
	q.arrive(b.env.Now())
	return &Upload{
		backlog: b, owner: owner, queue: q, size: size, ended: make(chan struct{}, 1), leaseBytes: firstLeaseBytes,
	}
}

// Await waits until the upload may read a part, and returns its size, at most bytes. It returns overloaded if ctx ends,
// or if the upload is rejected before its first part.
func (u *Upload) Await(ctx context.Context, bytes int64) (int64, error) {
	u.change(func(now time.Time) {
		u.since = now
		u.part = bytes
		*u.line() = append(*u.line(), u)
	})
	for wasReady := true; ; {
		if u.backlog.env.WaitFor(ctx, recheckEvery, u.ended) {
			return u.part, u.outcome
		}
		ready, _ := u.backlog.ready()
		u.change(func(now time.Time) {
			switch {
			case len(u.ended) > 0:
			case ctx.Err() != nil:
				u.endWait(model.Errorf(model.CodeOverloaded, "admit upload",
					"the request ended while it waited for other uploads: %w", ctx.Err()))
			// Two cases bypass the window. The node was not ready at two checks in a row, which is longer than a
			// failover, so the upload should get the node's error. Or a started upload has waited for so long that an
			// idle timeout could end it.
			case !ready && !wasReady, !u.admittedAt.IsZero() && now.Sub(u.since) >= overdueAfter:
				u.grant(now, leastPartBytes)
			}
		})
		wasReady = ready
	}
}

// Received counts bytes that the client has sent.
func (u *Upload) Received(bytes int64) { u.received.Add(bytes) }

// Send records that a part was read and is being stored. Any goroutine calls done when the part has its outcome.
func (u *Upload) Send(bytes int64) (done func(stored bool)) {
	u.backlog.mu.Lock() // without change: the upload competes for the room that this frees
	defer u.backlog.mu.Unlock()
	u.endReading()
	now := u.backlog.env.Now()
	// This is the client's rate during this part, scaled to one lease. The added nanosecond prevents a division by
	// zero.
	u.leaseBytes = min(maxLeaseBytes, bytes*int64(readLease)/int64(now.Sub(u.since)+1))
	u.sent += bytes
	u.queue.storing += bytes
	u.backlog.storing += bytes
	load := u.backlog.storing
	u.backlog.pace.begin(now)
	return func(stored bool) {
		u.change(func(ended time.Time) {
			u.queue.storing -= bytes
			u.backlog.storing -= bytes
			if stored {
				u.queue.drain(ended, bytes)
				u.backlog.path = u.backlog.path.Observe(ended.Sub(now), load)
			}
			u.backlog.pace.end(ended, bytes)
		})
	}
}

// PathWindow returns the upload's share of the bytes that must be in flight to keep the path to the disks busy. The
// path is measured for the whole node, because one upload cannot tell a long path from the queue of other uploads.
func (u *Upload) PathWindow() int64 {
	b := u.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.path.PathWindow() / int64(len(b.queues)*u.queue.uploads)
}

// Close removes the upload. completed says whether the file was stored.
func (u *Upload) Close(completed bool) {
	u.change(func(now time.Time) {
		q := u.queue
		u.leaveLine() // a panic may have interrupted Await
		u.endReading()
		q.uploads--
		if completed {
			// A writer that starts its next upload now takes this vacancy, and does not count as growth of the queue.
			q.vacancies = min(q.vacancies+1, q.uploads)
		} else {
			q.grewAt = now // the clients of other old uploads may have left, too
		}
		if q.uploads == 0 {
			delete(u.backlog.queues, credit.TenantOf(u.owner))
		}
	})
}

// change calls f under the lock, and then grants parts until the window is full. The node's only upload has no window.
func (u *Upload) change(f func(now time.Time)) {
	b := u.backlog
	q := u.queue
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.env.Now()
	f(now)
	for q.waiting() > 0 {
		// drain with 0 bytes only reads what the tenant has stored recently.
		window := baseBytes/int64(len(b.queues)) + q.drain(now, 0)
		room := window - q.reading - q.storing
		if q.overloaded(now) { // on a slow link, baseBytes take seconds of a client's patience
			room -= baseBytes / 2 / int64(len(b.queues))
		}
		switch {
		case q.uploads == 1 && len(b.queues) == 1:
			room = model.MaxExtentBytes
		case room <= 0:
			return
		}
		// The limit on a part is a fraction of the window, so that several uploads share it, or an equal share of the
		// room if that is more.
		q.takeTurn(now, window).grant(now, max(leastPartBytes, window/partsInWindow, room/int64(q.uploads)))
	}
}

// line returns the list in which the upload waits.
func (u *Upload) line() *[]*Upload {
	if u.admittedAt.IsZero() {
		return &u.queue.fresh
	}
	return &u.queue.started
}

// leaveLine removes the upload from its line, if it is waiting.
func (u *Upload) leaveLine() {
	if at := slices.Index(*u.line(), u); at >= 0 {
		*u.line() = slices.Delete(*u.line(), at, at+1)
	}
}

func (u *Upload) endWait(err error) {
	u.leaveLine()
	u.outcome = err
	u.ended <- struct{}{}
}

// grant lets the upload read its part, halved until it has at most mostBytes.
func (u *Upload) grant(now time.Time, mostBytes int64) {
	for u.part > mostBytes {
		u.part /= 2
	}
	u.endWait(nil)
	q := u.queue
	u.since = now
	// The upload counts with all that its client can send in one lease, which may be more than this part. So few fast
	// uploads run at the same time.
	u.reading = max(u.part, min(u.left(), u.leaseBytes))
	if u.admittedAt.IsZero() {
		u.admittedAt = now
		q.admittedAt = now
	}
	q.reading += u.reading
	u.received.Store(0)
	u.startLease()
}

func (u *Upload) startLease() {
	sent := u.sent
	u.stopLease = u.backlog.env.After(readLease, func() {
		u.change(func(now time.Time) {
			// The timer may have fired just as it was stopped, so check that this part is still being read.
			if u.sent == sent && u.reading > 0 {
				u.onLeaseEnd(now)
			}
		})
	})
}

// onLeaseEnd renews the lease of a part that is still being read, unless its client is slow.
func (u *Upload) onLeaseEnd(now time.Time) {
	q := u.queue
	pace := &u.backlog.pace
	bytes := u.received.Swap(0)
	due := u.part
	if q.reading+q.storing > u.reading { // other uploads run, and share the link with it
		due = min(due, leastPartBytes)
	}
	// Renew if, at this rate, the client sends the due bytes within maxRenewals leases, and is not much slower than the
	// node stores.
	if bytes*maxRenewals >= due && pace.keptUp(bytes) {
		// Until the node has stored a part it has no pace, and every client seems to keep up. If this upload is the
		// only one that runs, it could hold the window for many leases, so a second one is started.
		if pace.bytes == 0 && q.reading+q.storing == u.reading && len(q.fresh) > 0 {
			q.fresh[0].grant(now, leastPartBytes) // to measure the pace, since this client may be slow
		}
		u.startLease()
		return
	}
	// This client is slow from its first part on. Counting twice its share as stored widens the window, so each round
	// of stalled clients admits more uploads than the last.
	if u.sent == 0 && q.storing == 0 { // the node is idle: double the pace through a crowd of stalled clients
		q.drain(now, 2*u.reading)
	}
	u.endReading()
}

func (u *Upload) endReading() {
	if u.reading > 0 {
		u.stopLease()
		u.queue.reading -= u.reading
		u.reading = 0
	}
}
