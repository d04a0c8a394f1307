package live

import (
	"context"
	"time"

	"tiercel/internal/env"
)

const (
	// Only timers within these bounds are delayed.
	minCoalesced, maxCoalesced = 250 * time.Millisecond, 2 * time.Second
	// wakeEvery is a little more than minCoalesced. A timer that is set again when it fires then
	// ends just before another wake-up.
	wakeEvery = 252 * time.Millisecond
	// maxCoalesceDelay is less than the lateness that actors take for a lack of CPU.
	maxCoalesceDelay = 16 * time.Millisecond
)

var processStart = time.Now()

// coalesce returns a duration for a timer that starts now: d, or a few milliseconds more. Periodic timers thereby drift
// towards common moments, and then stay there. Waking an idle process costs far more than the work of most timers.
func coalesce(now, d time.Duration) time.Duration {
	if d < minCoalesced || d > maxCoalesced {
		return d
	}
	return d + min(wakeEvery-1-(now+d-1)%wakeEvery, maxCoalesceDelay)
}

// TaskEnv is the Env of a node's background tasks. Many of them poll, so their pauses end together with the timers of
// the actors, up to maxCoalesceDelay late. Their queries then also share messages to the master.
type TaskEnv struct{ env.Live }

// Sleep implements env.Env.
func (e TaskEnv) Sleep(ctx context.Context, d time.Duration) bool {
	return e.Live.Sleep(ctx, coalesce(time.Since(processStart), d))
}

// WaitFor implements env.Env.
func (e TaskEnv) WaitFor(ctx context.Context, d time.Duration, signal <-chan struct{}) bool {
	return e.Live.WaitFor(ctx, coalesce(time.Since(processStart), d), signal)
}
