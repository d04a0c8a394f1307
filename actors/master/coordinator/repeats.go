package coordinator

import (
	"time"

	"tiercel/actors/runtime"
)

// write identifies a command of a gateway across its retries. Other commands have session 0.
type write struct{ session, sequence uint64 }

// repeats keeps retries out of the log while their original is in flight. Otherwise a log that is slower than the
// gateways' timeout would receive ever more copies of the same commands.
type repeats struct {
	inFlight map[write]uint64 // the coordinator's number of the newest proposal
	applied  uint64           // highest number that has been applied
	activeAt time.Time        // of the last applied proposal or probe
}

// redundant reports whether an earlier proposal of the same write will still get its outcome.
//
// An outcome is lost if the log or the catalog restarts. Outcomes arrive in order, so a later one reveals the loss. If
// none arrives for probeLogAfter, one retry is proposed to cause one.
func (c *Coordinator) redundant(ctx *runtime.Context, w write) bool {
	r := &c.repeats
	number, found := r.inFlight[w]
	switch {
	case !found:
		return false
	case number <= r.applied:
		return c.proposals[number].held
	case ctx.Now().Sub(r.activeAt) < probeLogAfter.Get(ctx):
		return true
	}
	r.activeAt = ctx.Now()
	return false
}

// forget removes a proposal that was answered or has expired.
func (c *Coordinator) forget(number uint64) {
	if w := c.proposals[number].write; c.repeats.inFlight[w] == number {
		delete(c.repeats.inFlight, w)
	}
	delete(c.proposals, number)
}
