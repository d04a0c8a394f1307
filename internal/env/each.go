package env

import (
	"context"
	"sync/atomic"
)

// Each calls f for 0 to n-1, on at most atOnce goroutines, and waits for all calls. A panic in f continues in the
// caller, once the other goroutines have returned.
func Each(e Env, n, atOnce int, f func(i int)) {
	var next atomic.Int64
	var first atomic.Pointer[Panic]
	work := func() {
		for i := int(next.Add(1)) - 1; i < n && first.Load() == nil; i = int(next.Add(1)) - 1 {
			f(i)
		}
	}
	waits := make([]func(), min(n, atOnce))
	for i := range waits {
		waits[i] = e.Go(func() { first.CompareAndSwap(nil, Catch(work)) })
	}
	for _, wait := range waits {
		wait()
	}
	if caught := first.Load(); caught != nil {
		panic(caught)
	}
}

// All is Each for calls that can fail. The first error or panic cancels the running calls, and the remaining ones are
// skipped. All returns that error, or nil if all calls have succeeded.
func All(ctx context.Context, e Env, n, atOnce int, f func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var first atomic.Pointer[error]
	Each(e, n, atOnce, func(i int) {
		// The deferred call also runs if f panics, so that a panic cancels the other calls, too.
		err := context.Canceled // unless f returns
		defer func() {
			if err != nil && first.CompareAndSwap(nil, &err) {
				cancel(err)
			}
		}()
		if first.Load() == nil {
			err = f(ctx, i)
		}
	})
	if err := first.Load(); err != nil {
		return *err
	}
	return nil
}
