package placement

import "time"

const (
	// GatherBytes may be outstanding on one volume before a write goes to another.
	GatherBytes = 1 << 20
	// minGatherBytes take a disk about as long as the sync that they share.
	minGatherBytes = 64 << 10
	// GatherFor is how long small writes gather on one volume before the next one has its
	// turn: long enough for many group commits, and short enough to spread any real load.
	GatherFor = 50 * time.Millisecond
)

// Gather returns the index in open of volume, the current target of small writes. ok is false if the write would exceed
// limit or there is no pending fsync to share; the caller then uses Choose. Small writes to one volume share an
// fsync, so one busy volume is faster than two half-busy ones.
func Gather(open []Open, volume uint64, bytes, limit int64, avoid []uint64) (index int, ok bool) {
	i, ok := Together(open, volume, avoid)
	return i, ok && open[i].Outstanding > 0 && open[i].Outstanding+bytes <= limit
}

// Together returns the volume that an earlier item of the same batch was given, so that one group commit makes both
// durable; ok is false when there is none (0) or it takes no more. This cannot overload a volume: a batch is bounded,
// and the next begins with Gather or Choose again.
func Together(open []Open, volume uint64, avoid []uint64) (index int, ok bool) {
	for i := range open {
		if volume != 0 && open[i].Volume == volume && eligible(&open[i], avoid) {
			return i, true
		}
	}
	return 0, false
}
