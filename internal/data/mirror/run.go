package mirror

import (
	"context"
	"runtime/debug"

	"tiercel/cluster/model"
)

// Run lets the mirror fetch until ctx ends, and resumes abandoned fetches. It returns when the mirror no longer uses
// the store; other nodes then continue its fetches. It returns an error if one of its goroutines has panicked, and may
// be called again.
func (m *Mirror) Run(ctx context.Context) error {
	m.mu.Lock()
	m.ctx, m.cancel = context.WithCancelCause(ctx)
	m.fetches, m.lookups, m.inFlight = map[key]*Fetch{}, map[key]*lookup{}, 0
	m.mu.Unlock()
	defer m.stop()
	for m.env.Sleep(m.ctx, sweepInterval) {
		m.resumeAbandoned()
	}
	if ctx.Err() != nil {
		return nil
	}
	return context.Cause(m.ctx)
}

func (m *Mirror) stop() {
	m.mu.Lock() // requests start goroutines under the lock, and only before the cancellation
	m.cancel(nil)
	m.mu.Unlock()
	for m.running.Load() > 0 {
		_ = m.env.Wait(context.WithoutCancel(m.ctx), m.ended) // this context never ends
	}
}

// spawn starts a goroutine for which Run waits. The caller is such a goroutine, or holds mu and has checked ctx.
func (m *Mirror) spawn(f func()) (wait func()) {
	m.running.Add(1)
	return m.env.Go(func() {
		defer func() {
			m.running.Add(-1)
			select {
			case m.ended <- struct{}{}:
			default:
			}
		}()
		defer m.cancelOnPanic(m.cancel)
		f()
	})
}

// cancelOnPanic recovers from a panic, and makes it the cause of a cancellation. It must be deferred.
func (m *Mirror) cancelOnPanic(cancel context.CancelCauseFunc) {
	if r := recover(); r != nil {
		m.log.Error("mirror panicked", "error", r, "stack", string(debug.Stack()))
		cancel(model.Errorf(model.CodeInternal, op, "panic: %v", r))
	}
}
