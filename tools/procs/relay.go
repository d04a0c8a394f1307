package procs

import (
	"math/rand/v2"
	"os"
	"sync"
	"time"
)

// maxRelayedFrames limits the frames in transit in one direction of a link.
const maxRelayedFrames = 4096

type frame struct {
	bytes [65 << 10]byte
	size  int
	due   time.Time
}

var frames = sync.Pool{New: func() any { return new(frame) }}

// relay copies frames between two TAP devices until the source is closed. It delays each frame, and drops a share of
// them. Not every kernel has netem.
func relay(from, to *os.File, delay time.Duration, loss float64) {
	transit := make(chan *frame, maxRelayedFrames)
	defer close(transit)
	go func() {
		for f := range transit {
			time.Sleep(time.Until(f.due))
			if rand.Float64() >= loss {
				_, _ = to.Write(f.bytes[:f.size]) // a device that is down drops the frame
			}
			frames.Put(f)
		}
	}()
	for {
		f := frames.Get().(*frame)
		size, err := from.Read(f.bytes[:])
		if err != nil {
			return
		}
		f.size = size
		f.due = time.Now().Add(delay)
		transit <- f
	}
}
