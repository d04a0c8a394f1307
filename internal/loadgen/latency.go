package loadgen

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// A histogram covers a nanosecond to a day, with two significant digits. It takes 40 KiB, however many samples.
const (
	lowest  = time.Nanosecond
	longest = 24 * time.Hour
	digits  = 2
)

// MaxError is the largest relative error of a quantile. Quantiles are never too low.
const MaxError = 0.01

// Histogram counts every sample, as p99.9 requires. The zero value is empty. It is not safe for concurrent use.
type Histogram struct {
	counts *hdrhistogram.Histogram // nil: nothing was recorded
	max    time.Duration
}

// Record counts one duration: a negative one as zero, one of more than a day as a day.
func (h *Histogram) Record(d time.Duration) {
	d = min(max(d, 0), longest)
	if h.counts == nil {
		h.counts = hdrhistogram.New(int64(lowest), int64(longest), digits)
	}
	// It fails only for values out of range.
	_ = h.counts.RecordValue(int64(d))
	h.max = max(h.max, d)
}

// Count is how many durations were recorded.
func (h *Histogram) Count() uint64 {
	if h.counts == nil {
		return 0
	}
	return uint64(h.counts.TotalCount())
}

// Max is the longest duration, exactly.
func (h *Histogram) Max() time.Duration { return h.max }

// Quantile returns the duration that the share q (0..1) of samples does not
// exceed, too high by MaxError at most; zero without samples.
func (h *Histogram) Quantile(q float64) time.Duration {
	if h.counts == nil {
		return 0
	}
	return min(time.Duration(h.counts.ValueAtQuantile(100*q)), h.max)
}
