package runtime

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// timerJitter is how late a timer may fire on a node that has enough CPU.
	timerJitter = 25 * time.Millisecond
	// slackFactor is about how many goroutines handle a request and its reply. Each may wait as long as a timer.
	slackFactor   = 8
	slackHalfLife = 3 * time.Second
)

// starvation measures how long a node waits for the CPU, by the delay of its timers.
type starvation struct{ peak atomic.Pointer[slackPeak] }

type slackPeak struct {
	slack time.Duration
	at    time.Time
}

// left returns what remains of the slack. p may be nil.
func (p *slackPeak) left(now time.Time) time.Duration {
	if p == nil {
		return 0
	}
	return time.Duration(float64(p.slack) * math.Exp2(-float64(max(0, now.Sub(p.at)))/float64(slackHalfLife)))
}

// observe records the delay of a timer.
func (s *starvation) observe(late time.Duration, now time.Time) {
	for needed := slackFactor * (late - timerJitter); needed > 0; {
		old := s.peak.Load()
		if needed <= old.left(now) || s.peak.CompareAndSwap(old, &slackPeak{needed, now}) {
			return
		}
	}
}

// Slack returns what to add to a timeout that declares a peer or a disk failed. It is zero unless this node was
// recently paused or short of CPU: the missing reply may then be waiting here. The idea is the local health of
// Lifeguard (Dadgar et al., 2018).
func (c *Context) Slack() time.Duration {
	return c.shell.host.Counters().starvation.peak.Load().left(c.Now())
}
