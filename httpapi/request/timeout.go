package request

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"tiercel/internal/data/readindex"
)

// Context returns a context that gives the gateway Config.RequestTimeout from now on. It ends with the call.
func (c *Call) Context() context.Context { return c.Within(c.Env.Config.RequestTimeout) }

// Within is Context with another timeout.
func (c *Call) Within(d time.Duration) context.Context {
	return c.own(context.WithTimeout(c.BaseContext(), d))
}

func (c *Call) own(ctx context.Context, cancel context.CancelFunc) context.Context {
	c.cancels = append(c.cancels, cancel)
	return ctx
}

func (c *Call) endContexts() {
	for _, cancel := range c.cancels {
		cancel()
	}
	c.cancels = slices.Delete(c.cancels, 0, len(c.cancels))
}

// SharedTimeout gives requests that begin at about the same time one context, so that they need no timer each.
type SharedTimeout struct {
	current atomic.Pointer[context.Context]
}

// after returns a context that ends between d and d+d/32 after now.
func (t *SharedTimeout) after(base context.Context, now time.Time, d time.Duration) context.Context {
	if c := t.current.Load(); c != nil {
		// Each context has d/32 to spare, and is reused until that is used up.
		if deadline, _ := (*c).Deadline(); deadline.Sub(now) >= d {
			return *c
		}
	}
	c, cancel := context.WithDeadline(base, now.Add(d+d/32)) //nolint:gosec // its deadline frees it
	_ = cancel                                               // no single request may end it
	t.current.Store(&c)
	return c
}

// SharedContext is Call.Within for frequent requests that leave no work behind which must be cancelled. All users of
// one SharedTimeout pass the same d. A revocation does not end it; it ends the request's body and its connection.
func (c *Call) SharedContext(t *SharedTimeout, d time.Duration) context.Context {
	return c.withClient(c.ReadIndex().Attach(c.own(t.ForRequest(c.Env, c.WithSpan(c.Env.Base), c.Start, d))))
}

// ReadIndex returns the scope in which the request's lookups share a read index. All contexts of the call have it.
func (c *Call) ReadIndex() *readindex.Scope {
	if c.readIndex == nil {
		c.readIndex = new(readindex.Scope) // not pooled, because a context may outlive its call
	}
	return c.readIndex
}

// ForRequest is like after, but returns a separate context for a traced request, whose base context is not shared.
func (t *SharedTimeout) ForRequest(
	s *Env, base context.Context, now time.Time, d time.Duration,
) (context.Context, context.CancelFunc) {
	if base != s.Base {
		return context.WithTimeout(base, d)
	}
	return t.after(base, now, d), func() {}
}
