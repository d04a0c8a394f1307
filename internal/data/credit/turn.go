package credit

import (
	"context"
	"sync"

	"tiercel/cluster/model"
)

// ListingTurn is the right of one request to hold pages of listings, and the response that it makes of them. The size
// of a page is not known before it is read, so a Pool limits the number of such requests. A request takes its turn with
// its first page, and keeps it until End. Requests that list nothing never wait.
//
// The requests of a connection use one ListingTurn one after the other. The zero value is ready to use.
type ListingTurn struct {
	mu    sync.Mutex
	of    *Pool // nil unless a request has begun
	owner string
	held  bool
}

type listingTurnKey struct{}

// WithListingTurn returns a context whose listings need the turn t.
func WithListingTurn(ctx context.Context, t *ListingTurn) context.Context {
	return context.WithValue(ctx, listingTurnKey{}, t)
}

// Begin makes listings wait for a turn of a pool, until End.
func (t *ListingTurn) Begin(of *Pool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of = of
}

// End returns the turn if it was taken.
func (t *ListingTurn) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held {
		t.of.Release(t.owner, 1)
	}
	t.of, t.held = nil, false
}

// fewRows need no turn. Such lookups are part of reading a file.
const fewRows = 16

// AwaitListingTurn takes the turn of ctx before a request reads up to limit rows; 0 is a full page. It returns nil
// immediately if ctx needs no turn or holds it already, and overloaded if ctx ends first.
func AwaitListingTurn(ctx context.Context, tenant string, limit uint32) error {
	if limit > 0 && limit <= fewRows {
		return nil
	}
	t, _ := ctx.Value(listingTurnKey{}).(*ListingTurn)
	pool := t.needs()
	if pool == nil {
		return nil
	}
	owner := OwnerOf(ctx, tenant)
	if pool.Wait(ctx, owner, 1) != nil {
		return model.Errorf(model.CodeOverloaded, "list", "this node is busy with other listings; try again")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held || t.of != pool { // another goroutine of the request was faster, or the request has ended
		pool.Release(owner, 1)
	} else {
		t.owner, t.held = owner, true
	}
	return nil
}

// needs returns the pool from which a turn must be taken, or nil.
func (t *ListingTurn) needs() *Pool {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held {
		return nil
	}
	return t.of
}
