package pace

import "time"

const (
	// scrubAgain is the time from the start of a short pass to the start of the next.
	scrubAgain = time.Hour
	// scrubCatchUp limits the rate of a late pass, as a multiple of that of a punctual one.
	scrubCatchUp = 4
)

// Scrub is the timing of the routine checks of one disk, which reads all its copies in passes. A pass may take half of
// the period, because a byte may be read early in one pass and late in the next.
type Scrub struct {
	Period    time.Duration // 0: no deadline
	PassAge   time.Duration // since the newest pass began
	OldestAge time.Duration // every byte was checked or written within this time
}

// LeastRate returns the bytes per second at which a pass with left of total bytes to read ends in time.
func (s Scrub) LeastRate(left, total uint64) uint64 {
	if s.Period <= 0 || left == 0 {
		return 0
	}
	rate := scrubCatchUp * float64(total) / (s.Period / 2).Seconds()
	margin := s.Period / 20
	if remaining := min(s.Period/2-s.PassAge, s.Period-s.OldestAge) - margin; remaining > 0 {
		rate = min(rate, float64(left)/remaining.Seconds())
	}
	return uint64(rate) + 1
}

// NextPassDue reports whether a finished pass should be followed by the next one now.
func (s Scrub) NextPassDue() bool {
	return s.PassAge >= scrubAgain || (s.Period > 0 && s.PassAge >= s.Period/4)
}

// Downtime returns the time to add to the ages after a restart, given the wall clock when they were saved and now. A
// wrong clock can add at most one period, and never makes a check look more recent.
func (s Scrub) Downtime(saved, now time.Time) time.Duration {
	return min(max(now.Sub(saved), 0), s.Period)
}
