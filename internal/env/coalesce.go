package env

import "time"

const (
	// Only timers within these bounds are delayed.
	minCoalesced, maxCoalesced = 250 * time.Millisecond, 2 * time.Second
	// wakeEvery is a little more than minCoalesced. A timer that is set again when it fires then
	// ends just before another wake-up.
	wakeEvery = 252 * time.Millisecond
	// maxCoalesceDelay is less than the lateness that actors take for a lack of CPU.
	maxCoalesceDelay = 16 * time.Millisecond
)

func coalesce(now, d time.Duration) time.Duration {
	if d < minCoalesced || d > maxCoalesced {
		return d
	}
	return d + min(wakeEvery-1-(now+d-1)%wakeEvery, maxCoalesceDelay)
}
