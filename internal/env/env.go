package env

import (
	"context"
	"math/rand/v2"
	"time"
)

// Env provides time, concurrency and randomness: real in a server, virtual in the simulator.
type Env interface {
	// Now returns the current time. Differences between its results are monotonic.
	Now() time.Time
	// Random returns a random number, which is not suitable for secrets.
	Random() uint64
	// Go runs f concurrently. wait blocks until f has returned. A panic in f does not end a real process: it is logged,
	// and continues in the callers of wait. So f must release locks and wake its waiters in deferred calls.
	Go(f func()) (wait func())
	// After calls f after d, unless stop is called first. f must not block. stop reports whether it prevented the call.
	// A panic in f is logged.
	After(d time.Duration, f func()) (stop func() bool)
	// Timeout returns a context that ends after d, with context.DeadlineExceeded.
	Timeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Sleep waits for d or for the end of ctx, and reports whether ctx is still alive.
	Sleep(ctx context.Context, d time.Duration) bool
	// Wait receives from signal, or returns the error of ctx. The sender closes signal, or sends to its buffer.
	Wait(ctx context.Context, signal <-chan struct{}) error
	// WaitFor is Wait for at most d. It reports whether it has received from signal.
	WaitFor(ctx context.Context, d time.Duration, signal <-chan struct{}) bool
}

// OrLive returns e, or Live if e is nil.
func OrLive(e Env) Env {
	if e == nil {
		return Live{}
	}
	return e
}

// Live is the Env of a real process.
type Live struct{}

// Now implements Env.
func (Live) Now() time.Time { return time.Now() }

// Random implements Env.
func (Live) Random() uint64 { return rand.Uint64() }

// Go implements Env.
func (Live) Go(f func()) (wait func()) {
	done := make(chan struct{})
	var caught *Panic
	go func() {
		defer close(done)
		caught = catchAndLog(f)
	}()
	return func() {
		<-done
		if caught != nil {
			panic(caught)
		}
	}
}

// After implements Env.
func (Live) After(d time.Duration, f func()) (stop func() bool) {
	return time.AfterFunc(d, func() { _ = catchAndLog(f) }).Stop // it is logged
}

// Timeout implements Env.
func (Live) Timeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

// Sleep implements Env.
func (l Live) Sleep(ctx context.Context, d time.Duration) bool {
	l.WaitFor(ctx, d, nil)
	return ctx.Err() == nil
}

// Wait implements Env.
func (Live) Wait(ctx context.Context, signal <-chan struct{}) error {
	select {
	case <-signal:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// WaitFor implements Env.
func (Live) WaitFor(ctx context.Context, d time.Duration, signal <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-signal:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}
