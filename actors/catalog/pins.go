package catalog

import (
	"maps"
	"time"
)

// pinFor is how long a snapshot is kept after a piece of it was read, so that it is not deleted during a download.
const pinFor = 30 * time.Second

// maxPins bounds how many old snapshots readers can keep.
const maxPins = 4

// pins maps the index of each snapshot that is being read to the time of the last read.
type pins map[uint64]time.Time

// hold notes that a snapshot is being read.
func (p *pins) hold(index uint64, now time.Time) {
	p.sweep(now)
	if _, held := (*p)[index]; !held && len(*p) >= maxPins {
		return
	}
	if *p == nil {
		*p = make(pins)
	}
	(*p)[index] = now
}

func (p *pins) sweep(now time.Time) {
	maps.DeleteFunc(*p, func(_ uint64, at time.Time) bool { return now.Sub(at) > pinFor })
}

// below returns the index of the oldest snapshot to keep: previous, or an older pinned one.
func (p *pins) below(previous uint64, now time.Time) uint64 {
	p.sweep(now)
	for index := range *p {
		previous = min(previous, index)
	}
	return previous
}
