package changes

import (
	"context"
	"sync"
	"time"

	"tiercel/internal/env"
	"tiercel/messages"
)

// Catalog is what a Reader needs of its node (internal/data/edge).
type Catalog interface {
	messages.Querier
	Ask(ctx context.Context, request messages.Headed) (messages.Answer, error)
}

// Reader reads changes. It is safe for concurrent use. Consumers are woken only while Run is running.
type Reader struct {
	catalog Catalog
	env     env.Env
	wanted  chan struct{} // tells Run that there is a tail again

	mu    sync.Mutex
	tails map[uint64]*tail // by feed id
	hints uint64           // counts the replies of the master that have named any feed
	ended bool             // EndWaits has been called
}

// NewReader returns a reader that blocks only in e.
func NewReader(catalog Catalog, e env.Env) *Reader {
	return &Reader{catalog: catalog, env: e, wanted: make(chan struct{}, 1), tails: map[uint64]*tail{}}
}

// Request selects a page of changes.
type Request struct {
	Tenant, Prefix string
	After          *messages.ChangeCursor // nil: return only the current cursor
	Limit          uint32                 // of changes; 0: feed.MaxPageChanges
	Wait           time.Duration          // for a first change; 0: return immediately
	// BeforeWait, if not nil, is called before each wait. Its error ends the call.
	BeforeWait func() error
}

// minSearch is how long a request skips the changes of other prefixes before it may return an empty page with More.
const minSearch = time.Second

// Read returns the next changes. If there are none, it waits for one, and returns an empty page when req.Wait has
// passed. Callers share the changes of a page, and must not modify them.
//
// It returns not_found if no feed contains the prefix, cursor_expired if changes may be missing after the cursor, and
// the error of ctx if that ends first.
func (r *Reader) Read(ctx context.Context, req Request) (*messages.ChangesPage, error) {
	began := r.env.Now()
	left := func(of time.Duration) time.Duration { return of - r.env.Now().Sub(began) }
	var w *waiter
	defer func() { r.leave(w) }()
	// An idle consumer renews its request at the end of the feed. If the node is following that already, a query would
	// add nothing, and would be most of the consumer's cost.
	if w = r.rejoin(req); w != nil {
		empty := &messages.ChangesPage{Cursor: req.After, FeedPrefix: w.tail.prefix}
		if page, err := r.wait(ctx, w, req, empty, req.Wait); page != nil || err != nil {
			return page, err
		}
		r.leave(w)
		w = nil
	}
	for {
		hints := r.hintCount()
		page, err := messages.Ask(ctx, r.catalog, req.Tenant,
			&messages.ChangesQuery{Prefix: req.Prefix, After: req.After, Limit: req.Limit})
		if err != nil || req.After == nil || len(page.Changes) > 0 {
			return page, err
		}
		req.After = page.Cursor
		if page.More && left(max(req.Wait, minSearch)) > 0 {
			continue
		}
		if left(req.Wait) <= 0 || r.WaitsEnded() {
			return page, nil
		}
		if w == nil {
			var missed bool
			// A change between the query and the join may have been announced already. The next query finds it, and
			// all later ones are announced to the waiter.
			if w, missed = r.join(req, page, hints); missed {
				continue
			}
		}
		if page, err = r.wait(ctx, w, req, page, left(req.Wait)); page != nil || err != nil {
			return page, err
		}
		r.leave(w)
		w = nil
	}
}

// wait blocks until a waiter is woken, or for d. empty has the consumer's cursor, after which each change of its
// prefix wakes the waiter. wait returns nil if the caller must query again.
func (r *Reader) wait(
	ctx context.Context, w *waiter, req Request, empty *messages.ChangesPage, d time.Duration,
) (*messages.ChangesPage, error) {
	if req.BeforeWait != nil {
		if err := req.BeforeWait(); err != nil {
			return nil, err
		}
	}
	r.env.WaitFor(ctx, d, w.signal)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	// The tail has found nothing for this prefix. Its cursor spares the next request the changes of other prefixes,
	// which could otherwise push the consumer's cursor out of the feed.
	case !w.woken && w.tail.cursor.Number > empty.Cursor.Number:
		return &messages.ChangesPage{Cursor: w.tail.cursor, FeedPrefix: empty.FeedPrefix}, nil
	case !w.woken:
		return empty, nil
	case w.found == nil:
		return nil, nil
	}
	// Earlier pages of the tail had nothing for this waiter, so this one continues its cursor. Using it saves a query
	// for each of the consumers that one change wakes.
	return after(w.found, req), nil
}

func (r *Reader) hintCount() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hints
}

// WaitsEnded reports whether EndWaits has been called.
func (r *Reader) WaitsEnded() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ended
}

// EndWaits makes all calls of Read, also later ones, return instead of waiting. A node calls it when it shuts down, so
// that its consumers continue elsewhere.
func (r *Reader) EndWaits() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	r.wakeAll()
}
