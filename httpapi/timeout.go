package httpapi

import (
	"context"
	"sync/atomic"
	"time"
)

// sharedTimeout gives requests that begin at about the same time one context, so that they need no timer each.
type sharedTimeout struct {
	current atomic.Pointer[context.Context]
}

// after returns a context that ends between d and d+d/32 after now.
func (t *sharedTimeout) after(base context.Context, now time.Time, d time.Duration) context.Context {
	if c := t.current.Load(); c != nil {
		if deadline, _ := (*c).Deadline(); deadline.Sub(now) >= d {
			return *c
		}
	}
	c, cancel := context.WithDeadline(base, now.Add(d+d/32))
	context.AfterFunc(c, cancel) // no single request may end it
	t.current.Store(&c)
	return c
}

// sharedContext is call.context for frequent requests that leave no work behind which must be cancelled. All users of
// one sharedTimeout pass the same d. A revocation does not end it; it ends the request's body and its connection.
func (c *call) sharedContext(t *sharedTimeout, d time.Duration) (context.Context, context.CancelFunc) {
	return t.forRequest(c.s, c.withSpan(c.s.base), c.start, d)
}

// forRequest is after, but a traced request, which has a base of its own, gets a context of its own.
func (t *sharedTimeout) forRequest(
	s *Server, base context.Context, now time.Time, d time.Duration,
) (context.Context, context.CancelFunc) {
	if base != s.base {
		return context.WithTimeout(base, d)
	}
	return t.after(base, now, d), func() {}
}

// putContext returns the context of a PUT with a body of size bytes; -1 means unknown.
func (c *call) putContext(size int64) (context.Context, context.CancelFunc) {
	if size < 0 || size > smallFileBytes {
		return c.context(c.putTime(size))
	}
	return c.sharedContext(&c.s.smallPuts, c.putTime(smallFileBytes))
}
