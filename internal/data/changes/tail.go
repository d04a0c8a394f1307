package changes

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/feed"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// roundPause lets the changes of a busy feed collect, so that a node reads it at most 200 times a second.
	roundPause = 5 * time.Millisecond
	errorPause = 250 * time.Millisecond
	// askTimeout exceeds the time for which the master holds a request, so it ends only one that was lost.
	askTimeout = 3 * time.Second
	// minRejoinWait is the shortest wait that needs no query first. Within that time, a tail either learns of the
	// changes that were acknowledged before the request, or ends with an error.
	minRejoinWait = 10 * time.Second
	// tailsAtOnce limits the concurrent queries of a round.
	tailsAtOnce = 8
)

// tail follows the end of a feed for as long as consumers wait for it. Reader.mu guards it.
type tail struct {
	tenant, prefix string // of the feed
	cursor         *messages.ChangeCursor
	complete       bool      // each change after the cursor sets behind, or has done so
	behind         bool      // the feed may have changes after the cursor
	waiters        []*waiter // the tail ends with the last one
}

// waiter is one wait of a consumer. Reader.mu guards it.
type waiter struct {
	tail   *tail
	prefix string
	signal chan struct{} // closed when woken is set
	woken  bool
	found  *messages.ChangesPage // the tail's page that has woken it; nil: the consumer must query for itself
}

func (w *waiter) wake(found *messages.ChangesPage) {
	if !w.woken {
		w.woken = true
		w.found = found
		close(w.signal)
	}
}

// join adds a waiter at the end of a page. hints is the count from before the page was queried. missed reports that a
// change after the page may not wake the waiter.
func (r *Reader) join(req Request, page *messages.ChangesPage, hints uint64) (w *waiter, missed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.tails[page.Cursor.Feed]
	if t == nil {
		t = &tail{tenant: req.Tenant, prefix: page.FeedPrefix, cursor: page.Cursor, complete: r.hints == hints}
		r.tails[page.Cursor.Feed] = t
		select {
		case r.wanted <- struct{}{}:
		default:
		}
	}
	return t.add(req.Prefix), r.ended || r.hints != hints || t.cursor.Number > page.Cursor.Number
}

// rejoin adds a waiter if a request's cursor is exactly that of a tail, and otherwise returns nil.
func (r *Reader) rejoin(req Request) *waiter {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.tails[req.After.GetFeed()]
	if t == nil || !t.complete || r.ended || req.Wait < minRejoinWait ||
		t.tenant != req.Tenant || !strings.HasPrefix(req.Prefix, t.prefix) || !proto.Equal(t.cursor, req.After) {
		return nil
	}
	return t.add(req.Prefix)
}

func (t *tail) add(prefix string) *waiter {
	w := &waiter{tail: t, prefix: prefix, signal: make(chan struct{})}
	t.waiters = append(t.waiters, w)
	return w
}

// leave removes a waiter, which may be nil.
func (r *Reader) leave(w *waiter) {
	if w == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	t := w.tail
	t.waiters = slices.DeleteFunc(t.waiters, func(other *waiter) bool { return other == w })
	if len(t.waiters) == 0 && r.tails[t.cursor.Feed] == t {
		delete(r.tails, t.cursor.Feed)
	}
}

// end removes a tail, and makes its consumers query for themselves. That gives each the right error, or a new tail.
func (r *Reader) end(t *tail) {
	if r.tails[t.cursor.Feed] == t {
		delete(r.tails, t.cursor.Feed)
	}
	for _, w := range t.waiters {
		w.wake(nil)
	}
}

// wakeAll ends all tails, in an order that a simulation can repeat.
func (r *Reader) wakeAll() {
	for _, id := range slices.Sorted(maps.Keys(r.tails)) {
		r.end(r.tails[id])
	}
}

// Run wakes the consumers that wait, until ctx ends. It sends nothing while there are none.
func (r *Reader) Run(ctx context.Context, e env.Env) error {
	var since *messages.LogPosition
	for ctx.Err() == nil {
		behind, idle := r.takeBehind()
		switch {
		case idle:
			_ = e.Wait(ctx, r.wanted) // it fails only when ctx ends
		case len(behind) > 0:
			env.Each(e, len(behind), tailsAtOnce, func(i int) { r.advance(ctx, e, behind[i]) })
		}
		// The master is asked even if a tail is still behind, so that one busy feed cannot delay the others.
		if !idle {
			since = r.awaitHint(ctx, e, since)
		}
	}
	return nil
}

// takeBehind returns the tails that must be read, and whether there is no tail at all.
func (r *Reader) takeBehind() (behind []*tail, idle bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.tails {
		if t.behind {
			t.behind = false
			behind = append(behind, t)
		}
	}
	slices.SortFunc(behind, func(a, b *tail) int { return strings.Compare(a.tenant+a.prefix, b.tenant+b.prefix) })
	return behind, len(r.tails) == 0
}

// awaitHint asks the master which feeds have changed since a position, marks their tails, and returns the new position.
func (r *Reader) awaitHint(ctx context.Context, e env.Env, since *messages.LogPosition) *messages.LogPosition {
	e.Sleep(ctx, roundPause)
	limited, cancel := e.Timeout(ctx, askTimeout)
	defer cancel()
	answer, err := r.catalog.Ask(limited, &messages.AwaitChanges{Since: since})
	reply, _ := answer.(*messages.AwaitChangesReply)
	if err != nil {
		// Without hints, all tails are polled. If the cluster cannot be reached at all, that passes the error on.
		e.Sleep(ctx, errorPause)
		reply = &messages.AwaitChangesReply{All: true}
	}
	if !reply.All && len(reply.Feeds) == 0 {
		return reply.Position
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hints++
	for _, id := range reply.Feeds {
		if t := r.tails[id]; t != nil {
			t.behind = true
		}
	}
	if reply.All {
		for _, t := range r.tails {
			t.behind = true
		}
	}
	return reply.Position
}

// advance reads one page of a tail, and wakes the waiters that it concerns.
func (r *Reader) advance(ctx context.Context, e env.Env, t *tail) {
	var page *messages.ChangesPage
	// This is deferred, so that a panic also wakes the consumers.
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		// With More, the feed grows faster than one page a round. Each consumer then skips to its own prefix.
		if page == nil || page.More {
			r.end(t)
			return
		}
		t.cursor = page.Cursor
		t.complete = true
		for _, w := range t.waiters {
			if slices.ContainsFunc(page.Changes, func(c *messages.Change) bool { return hasPrefix(c, w.prefix) }) {
				w.wake(page)
			}
		}
	}()
	limited, cancel := e.Timeout(ctx, askTimeout)
	defer cancel()
	// Only this goroutine changes the cursor. After an error the page is nil.
	page, _ = messages.Ask(limited, r.catalog, t.tenant, &messages.ChangesQuery{Prefix: t.prefix, After: t.cursor})
}

func hasPrefix(c *messages.Change, prefix string) bool { return strings.HasPrefix(c.Row.Path, prefix) }

// after returns the part of a tail's page that a request selects, or nil if that has no change.
func after(whole *messages.ChangesPage, req Request) *messages.ChangesPage {
	page := &messages.ChangesPage{Cursor: whole.Cursor, FeedPrefix: whole.FeedPrefix}
	for _, c := range whole.Changes {
		if c.Cursor.Number <= req.After.Number || !hasPrefix(c, req.Prefix) {
			continue
		}
		if req.Limit != 0 && len(page.Changes) == int(min(req.Limit, feed.MaxPageChanges)) {
			page.Cursor = page.Changes[len(page.Changes)-1].Cursor
			page.More = true
			break
		}
		page.Changes = append(page.Changes, c)
	}
	if len(page.Changes) == 0 {
		return nil
	}
	return page
}
