package credit

import (
	"context"
	"sync"

	"tiercel/cluster/model"
)

// ListingTurn is the right of one request to hold pages of listings. The size of a page is not known before it is read,
// so a Pool limits the number of such requests. Requests that list nothing never wait.
//
// The requests of a connection use one ListingTurn one after the other. The zero value is ready to use.
type ListingTurn struct {
	mu       sync.Mutex
	of       *Pool  // nil unless a request has begun
	keep     bool   // see Begin
	request  uint64 // counts the requests, so that a goroutine that outlives one cannot affect the next
	owner    string
	held     bool
	listings int // that use the turn now
}

type listingTurnKey struct{}

// WithListingTurn returns a context whose listings need the turn t.
func WithListingTurn(ctx context.Context, t *ListingTurn) context.Context {
	return context.WithValue(ctx, listingTurnKey{}, t)
}

// Begin makes listings wait for a turn of a pool, until End. With keep, the request holds the turn from its first page
// until End: a read builds its response from those pages. Otherwise it holds the turn only while it lists, which suits
// a change that has a small response and may run for minutes.
func (t *ListingTurn) Begin(of *Pool, keep bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of = of
	t.keep = keep
}

// End returns the turn if it was taken.
func (t *ListingTurn) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.release()
	t.of = nil
	t.listings = 0
	t.request++
}

func (t *ListingTurn) release() {
	if t.held {
		t.of.Release(t.owner, 1)
		t.held = false
	}
}

// fewRows is the largest limit of a listing that needs no turn. Such lookups are part of reading a file.
const fewRows = 16

// AwaitListingTurn takes the turn of ctx before a request reads up to limit rows; 0 is a full page. It returns
// immediately if ctx needs no turn or holds it already, and overloaded if ctx ends first. Unless there is an error, the
// caller calls done when it has read the rows. Calls may be nested.
func AwaitListingTurn(ctx context.Context, tenant string, limit uint32) (done func(), _ error) {
	if limit > 0 && limit <= fewRows {
		return func() {}, nil
	}
	t, _ := ctx.Value(listingTurnKey{}).(*ListingTurn)
	if t == nil {
		return func() {}, nil
	}
	request, pool := t.join()
	done = func() { t.leave(request) }
	if pool == nil {
		return done, nil
	}
	owner := OwnerOf(ctx, tenant)
	if pool.Wait(ctx, owner, 1) != nil {
		done()
		return nil, model.Errorf(model.CodeOverloaded, "list", "this node is busy with other listings; try again")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held || t.request != request { // another goroutine of the request was faster, or the request has ended
		pool.Release(owner, 1)
	} else {
		t.owner = owner
		t.held = true
	}
	return done, nil
}

// join counts a listing of the current request. It returns the pool from which a turn must be taken, or nil.
func (t *ListingTurn) join() (request uint64, _ *Pool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.listings++
	if t.held {
		return t.request, nil
	}
	return t.request, t.of
}

// leave is the inverse of join.
func (t *ListingTurn) leave(request uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.request != request {
		return
	}
	t.listings--
	if t.listings == 0 && !t.keep {
		t.release()
	}
}
