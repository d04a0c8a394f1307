package reads

import (
	"cmp"
	"math"
	"slices"
	"time"

	"tiercel/messages"
)

// Distance is how far a holder is from the reading node.
type Distance int

// The distances, nearest first.
const (
	SameHost Distance = iota
	SameRack
	SameDatacenter
	OtherDatacenter
)

// Between returns the distance between two nodes.
func Between(a, b *messages.NodeLocation) Distance {
	switch {
	case a.GetHost() != "" && a.GetHost() == b.GetHost():
		return SameHost
	case a.GetDc() != b.GetDc():
		return OtherDatacenter
	case a.GetRack() != b.GetRack():
		return SameDatacenter
	}
	return SameRack
}

// detour returns how much time a request must save to go this far although there is a nearer holder.
func (d Distance) detour() time.Duration {
	if d == OtherDatacenter {
		return 150 * time.Millisecond
	}
	return 50 * time.Millisecond
}

// Standing says how likely a holder is to deliver. A holder is asked only if none has a better standing.
type Standing int

// The standings, best first.
const (
	Good     Standing = iota
	Doubtful          // its last request failed, or its copy is damaged or incomplete
	Away              // the log says that it is unreachable or gone
	Excluded          // it is not asked
)

// Holder is what a node knows about a disk that has a copy.
type Holder struct {
	Estimate
	Distance Distance
	Standing Standing
	Spare    bool          // it has parity, which costs decoding, so it is asked only if the others are slow and full
	InFlight int64         // cost of the unanswered requests
	Siblings int64         // the same for the other disks of its node
	Link     Estimate      // of all disks of its node together, from their replies alone
	Quiet    time.Duration // for how long it has had requests in flight and answered none
	Skipped  int           // requests that went to other holders since its last one
	Full     bool          // the request is of a batch read, and does not fit into the BatchWindow of the node
}

// pace returns how long the holder needs for one request, without its queue. A holder that has stopped answering yields
// no new samples, so its silence overrides the estimate, here and in Expected.
func (h Holder) pace(cost int64) time.Duration { return max(h.timeFor(cost), h.Quiet) }

// Expected returns the latency of a request that is sent now.
func (h Holder) Expected(cost int64) time.Duration {
	return max(h.Base, h.timeFor(h.InFlight+cost), 2*h.Quiet)
}

// hasRoom reports whether a request fits into the windows of the disk and of its node's link. An idle disk always has
// room, so that a hung disk cannot block the others.
func (h Holder) hasRoom(cost int64) bool {
	// Only the link's estimate can open more than NearWindow. The Base of a disk may include the queue of its siblings,
	// or be a penalty for a lost hedge, and would then make a slow link look like a long one.
	link := max(NearWindow, h.Link.PathWindow())
	return h.InFlight+cost <= h.Window() && (h.InFlight == 0 || (!h.Full && h.InFlight+h.Siblings+cost <= link))
}

// onTrial reports whether the holder's first sample is in flight. It gets no second request until then. Its estimate is
// still zero, so it would look faster than all others.
func (h Holder) onTrial() bool { return !h.Measured() && h.InFlight > 0 }

// DueForProbe reports whether a holder has been idle for so long that it should be measured again. The slower it was,
// the longer that takes, so probes cost a small share of the time and of the requests.
func (h Holder) DueForProbe(idle time.Duration) bool {
	return h.InFlight == 0 && h.Skipped >= 16 && idle >= min(20*h.Latency, 5*time.Second)
}

// sparePace is the time for one request below which a holder is worth waiting for. At such rates the reader's processor
// or link is the limit, and decoding would only add work.
const sparePace = 15 * time.Millisecond

// Choose returns the index of the holder for a request, or -1 if the request must wait for room in a window.
//
// It takes the nearest holders, unless they are several times slower than a farther one. Of these, all with about the
// lowest expected latency share the load. A request waits for them and does not go to a slow holder that has room.
func Choose(holders []Holder, cost int64) int {
	// Starting at Away, the minimum is never Excluded, so such holders are never chosen.
	standing := Away
	for _, h := range holders {
		standing = min(standing, h.Standing)
	}
	distance := OtherDatacenter
	for _, h := range holders {
		if h.Standing == standing && !outpaced(h, holders, cost) {
			distance = min(distance, h.Distance)
		}
	}
	equal := func(h Holder) bool { return h.Standing == standing && h.Distance == distance }
	// While a holder of data is fast, no parity is read, even if the request has to wait for it.
	fast := slices.ContainsFunc(holders,
		func(h Holder) bool { return equal(h) && !h.Spare && h.pace(cost) < sparePace })
	eligible := func(h Holder) bool { return equal(h) && !h.onTrial() && (!h.Spare || !fast) }
	// The lowest latency includes holders without room. That is what makes a request wait for a fast holder.
	lowest := time.Duration(math.MaxInt64)
	for _, h := range holders {
		if eligible(h) {
			lowest = min(lowest, h.Expected(cost))
		}
	}
	best := -1
	for i, h := range holders {
		if !eligible(h) || h.Expected(cost) > 2*lowest+2*time.Millisecond || !h.hasRoom(cost) {
			continue
		}
		if best < 0 || h.before(holders[best]) { //nolint:gosec // best is the index of an earlier holder
			best = i
		}
	}
	return best
}

// before reports whether h is preferred: data before parity, then the less loaded disk, then the less loaded node.
// Among equals, the one that was skipped most often comes first, so they take turns.
func (h Holder) before(other Holder) bool {
	if h.Spare != other.Spare {
		return other.Spare
	}
	return cmp.Or(cmp.Compare(h.InFlight, other.InFlight), cmp.Compare(h.Siblings, other.Siblings),
		other.Skipped-h.Skipped) < 0
}

// outpaced reports whether a farther holder is so much faster than h that it is worth the detour.
func outpaced(h Holder, holders []Holder, cost int64) bool {
	for _, far := range holders {
		if far.Standing == h.Standing && far.Distance > h.Distance && !far.onTrial() &&
			h.pace(cost) > 4*far.pace(cost)+far.Distance.detour() {
			return true
		}
	}
	return false
}

const (
	// MinHedgeDelay keeps the jitter of fast holders from causing hedges.
	MinHedgeDelay = 10 * time.Millisecond
	// blindHedgeDelay is the least delay of a hedge to a holder that has not been measured.
	blindHedgeDelay = 100 * time.Millisecond
)

// Request is a request in flight.
type Request struct {
	Cost          int64
	Age, Expected time.Duration
	Distance      Distance // of its holder
	// Stuck is set if its holder has lost against a hedge and answered nothing since. The requests queued there
	// have hardly used the network, so their hedges may overdraw the budget.
	Stuck bool
}

// Hedge returns the index of the holder that should get a request, too, or -1. The request must be late by the estimate
// of its holder, and the other holder could have answered it three times by now.
func Hedge(r Request, others []Holder, budget Budget) int {
	if r.Stuck {
		budget += NearWindow
	}
	if r.Age < 2*r.Expected+MinHedgeDelay || !budget.Covers(r.Cost) {
		return -1
	}
	// delay is the age of a request from which a hedge to h pays off. The lowest one wins, if it has passed.
	best := -1
	lowest := r.Age
	for i, h := range others {
		delay := 3 * h.Expected(r.Cost)
		if !h.Measured() {
			delay = max(delay, blindHedgeDelay)
		}
		if h.Distance > r.Distance {
			delay += h.Distance.detour()
		}
		// With a cost of 0, a holder whose window is just full still takes the hedge.
		if h.Standing == Good && delay < lowest && h.hasRoom(0) {
			best = i
			lowest = delay
		}
	}
	return best
}
