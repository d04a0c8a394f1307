package mirror

import (
	"context"

	"tiercel/internal/env"
)

// Run lets the mirror fetch until ctx ends, and resumes abandoned fetches. It returns when the mirror no longer uses
// the store; other nodes then continue its fetches. If one of its goroutines panics then so does Run, which may then be
// called again.
func (m *Mirror) Run(ctx context.Context) error {
	m.mu.Lock()
	m.ctx, m.cancel = context.WithCancelCause(ctx)
	m.fetches, m.lookups, m.inFlight = map[key]*Fetch{}, map[key]*lookup{}, 0
	m.mu.Unlock()
	m.panicked.Store(nil)
	defer m.stop()
	for m.env.Sleep(m.ctx, sweepInterval) {
		m.resumeAbandoned()
	}
	if p := m.panicked.Load(); p != nil {
		panic(p)
	}
	return nil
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
		m.guard(f)
	})
}

// guard calls f. If f panics, it ends Run with that panic.
func (m *Mirror) guard(f func()) {
	if p := env.Catch(f); p != nil {
		m.panicked.CompareAndSwap(nil, p)
		m.cancel(errStopped)
	}
}
