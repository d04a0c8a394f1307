package pace

import (
	"math"
	"time"
)

// Bucket is a token bucket of bytes. The zero value has no limit. It is not safe for concurrent use.
//
// Take grants in call order, so callers that take piece by piece get equal shares. A bucket in debt delays a grant and
// never shrinks it.
type Bucket struct {
	rate  uint64    // bytes per second; 0: no limit
	bytes float64   // available now; negative while callers are waiting
	at    time.Time // when bytes was last updated
}

// SetRate changes the limit from now on. Waits that Take has returned stay valid; their debt is paid at the new rate.
func (b *Bucket) SetRate(now time.Time, rate uint64) {
	if rate == b.rate {
		return
	}
	b.fill(now)
	// Lifting the limit cancels the debt, and a new limit starts without credit.
	if b.rate == 0 || rate == 0 {
		b.bytes = 0
	}
	b.rate = rate
	b.bytes = min(b.bytes, b.burst())
}

// Take always grants the bytes, and returns how long the caller must wait before it moves them.
func (b *Bucket) Take(now time.Time, bytes uint64) (wait time.Duration) {
	if b.rate == 0 {
		return 0
	}
	b.fill(now)
	b.bytes -= float64(bytes)
	if b.bytes >= 0 {
		return 0
	}
	seconds := -b.bytes / float64(b.rate)
	if seconds >= math.MaxInt64/float64(time.Second) {
		return math.MaxInt64
	}
	return time.Duration(math.Ceil(seconds * float64(time.Second)))
}

// fill adds the bytes earned since the last update. A clock that went back adds nothing.
func (b *Bucket) fill(now time.Time) {
	if passed := now.Sub(b.at); !b.at.IsZero() && passed > 0 {
		b.bytes = min(b.bytes+passed.Seconds()*float64(b.rate), b.burst())
	}
	if b.at.IsZero() || now.After(b.at) {
		b.at = now
	}
}

// burst returns the capacity of the bucket: a piece, but never more than a second's worth.
func (b *Bucket) burst() float64 { return float64(min(Piece(b.rate), b.rate)) }
