package connection

import (
	"sync/atomic"
	"time"
)

// hangUpGrace is how long an upload or a change continues after its client has closed the connection. A client
// that has closed only its sending side looks the same, and may still wait for the response.
const hangUpGrace = 2 * time.Second

// cancelAbandoned cancels an upload whose client has left. An upload that waits for the network does not read, so it
// would not notice, and would compete with its own retry. Only Listener.Recheck calls it.
func (c *Conn) cancelAbandoned(now time.Time) {
	switch {
	case !c.uploading.Load() || !hungUp(c.Conn):
	case c.hungUpAt.IsZero():
		c.hungUpAt = now
	case now.Sub(c.hungUpAt) >= hangUpGrace:
		c.Session.Close()
	}
}

// Left implements env.Client for the current request.
func (c *Conn) Left() bool {
	// A request can be much older than it seems, if the network has delayed it together with its close.
	if c.owner.limits.TLS != nil {
		return hungUp(c.Conn)
	}
	// Without TLS, tools such as netcat close their sending side after a request, and then wait for the response.
	now := time.Since(processStart)
	began := time.Duration(c.began.Load())
	mayBeOld := now-began >= hangUpGrace || c.owner.pauses.precede(began, now, c.owner.limits.RecheckInterval)
	return mayBeOld && hungUp(c.Conn)
}

// shortestAttempt is the least time after which a client is expected to give a request up.
const shortestAttempt = 5 * time.Second

// AwaitDelayedClose precedes a change. If the connection was silent before the request, the network may have been cut.
// The client's kernel then repeats only the first segment, and sends its close once that is acknowledged.
func (c *Conn) AwaitDelayedClose() {
	if c.owner.limits.TLS != nil && c.sincePrevious >= shortestAttempt {
		c.sincePrevious = 0
		awaitClose(c.Conn)
	}
}

// processStart is the origin of the monotonic times in this file.
var processStart = time.Now()

// pauses notices when the process has not run, for example under SIGSTOP or while it was swapped out. The age of a
// request that has waited in its socket meanwhile is not known.
type pauses struct {
	ran     atomic.Int64 // the last call of note; 0: none
	resumed atomic.Int64 // the last one that came too late; 0: none
}

// note records that the process runs. It is called once in each interval.
func (p *pauses) note(now, interval time.Duration) {
	if p.overdue(now, interval) {
		p.resumed.Store(int64(now))
	}
	p.ran.Store(int64(now))
}

func (p *pauses) overdue(now, interval time.Duration) bool {
	ran := time.Duration(p.ran.Load())
	return ran != 0 && now-ran >= interval+hangUpGrace/2
}

// precede reports whether a request may have arrived during a pause. After one, a request can run before note does.
func (p *pauses) precede(began, now, interval time.Duration) bool {
	if p.overdue(now, interval) {
		return true
	}
	resumed := time.Duration(p.resumed.Load())
	return resumed != 0 && began < resumed+hangUpGrace
}
