package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCoalesce_PeriodicTimersMeetAndAreNeverEarly(t *testing.T) {
	for _, period := range []time.Duration{minCoalesced, time.Second / 2, time.Second, 2 * time.Second} {
		for start := time.Duration(0); start < time.Second; start += 37 * time.Millisecond {
			due := start
			for range 300 {
				now := due + time.Millisecond // the timer fires late
				d := coalesce(now, period)
				require.True(t, d >= period && d <= period+maxCoalesceDelay, "%v for %v", d, period)
				due = now + d
			}
			require.Zero(t, due%wakeEvery, "every %v from %v", period, start)
		}
	}
	require.Equal(t, 50*time.Millisecond, coalesce(1, 50*time.Millisecond))
}
