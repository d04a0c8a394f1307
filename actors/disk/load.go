package disk

import (
	"sync/atomic"
	"time"
)

// load is how busy the disk was between two reports.
type load struct {
	volumesNs atomic.Int64 // total time that volumes spent writing
	disk      diskCounter  // at the last report
	at        time.Time

	whole, foreground float64 // shares of the last interval
}

// diskCounter is the disk's busy time according to the operating system, if available.
type diskCounter struct {
	busy  time.Duration
	known bool
}

func readDisk(busy func() (time.Duration, bool)) (c diskCounter) {
	if busy != nil {
		c.busy, c.known = busy()
	}
	return c
}

// measure computes two shares (0 to 1) of the time since its last call. foreground is the time that volumes spent on
// user writes, summed over all volumes. whole is the disk's busy time according to the operating system, or foreground
// if that is unavailable. Background work yields to foreground only, because whole includes its own I/O.
func (l *load) measure(now time.Time, disk diskCounter) {
	before := l.disk
	span := now.Sub(l.at)
	foreground := time.Duration(l.volumesNs.Swap(0))
	busy := foreground
	l.disk = disk
	l.at = now
	// The difference needs two readings of a counter that has not been reset between them.
	if disk.known && before.known && disk.busy >= before.busy {
		busy = disk.busy - before.busy
	}
	if span <= 0 {
		l.whole = 0
		l.foreground = 0
		return
	}
	l.whole = min(1, float64(busy)/float64(span))
	l.foreground = min(1, float64(foreground)/float64(span))
}

// rate derives bytes per second from a counter.
type rate struct {
	total, perSecond uint64
	at               time.Time
}

// measure returns the rate of the last interval of at least half a second.
func (r *rate) measure(now time.Time, total uint64) uint64 {
	if span := now.Sub(r.at); span >= time.Second/2 {
		*r = rate{total, uint64(float64(total-min(total, r.total)) / span.Seconds()), now}
	}
	return r.perSecond
}
