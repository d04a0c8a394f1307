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

// AwaitListingTurn takes the turn of ctx. It returns nil immediately if ctx needs none or holds it already, and
// overloaded if ctx ends first.
func AwaitListingTurn(ctx context.Context, tenant string) error {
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
