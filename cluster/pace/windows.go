package pace

import "time"

const (
	// WindowsEvery is the interval between two calls of Windows.Next.
	WindowsEvery = 50 * time.Millisecond
	// targetQueue is how long the content in flight to a node may wait in the queues of the network.
	targetQueue = 3 * time.Millisecond
	// farRoundTrip is the round trip above which a connection is left to TCP.
	farRoundTrip = 10 * time.Millisecond
	// minSegments keeps delayed acknowledgements and fast retransmission working.
	minSegments = 8
	// Below fullShare of the peak rate, the windows may be what limits the rate. They then double with each sample.
	// lifted is the number of doublings that leads from the narrowest windows to no limit.
	fullShare = 0.8
	lifted    = 4
	// If the rate falls within trialSamples of a halving, other traffic may keep a queue. The pause before the next
	// halving then grows, up to maxPauseSamples.
	trialSamples    = 8
	maxPauseSamples = int(5 * time.Second / WindowsEvery)
	// A client that sends loneShare of all content is alone. A gap in its rate lifts the windows for gapSamples.
	loneShare  = 0.9
	gapSamples = int(2 * time.Second / WindowsEvery)
	// remeasureSamples is how long the peak rate stays valid.
	remeasureSamples = int(time.Minute / WindowsEvery)
)

// Windows limits the TCP receive windows of a node while content arrives at close to the highest rate that it has
// measured (decision 61). More bytes in flight would only wait in a queue, ahead of small requests. The zero value has
// no limit.
type Windows struct {
	rate, peak      float64 // bytes per second of all connections: smoothed; the highest of that
	connections     float64 // weighted by their rates
	narrowed        int     // halvings of the windows; 0: no limit
	samples         int
	narrowedAt      int // the sample of the last halving; 0 after a doubling
	pause, resumeAt int // samples without a halving; the first one after that
}

// Next returns the state after a sample, which has the bytes per second that each connection received. client is
// the highest of those that belong to clients.
func (w Windows) Next(rates []float64, client float64) Windows {
	var total, squares float64
	for _, rate := range rates {
		total += rate
		squares += rate * rate
	}
	switch w.samples++; {
	// The peak only rises, and the windows limit what can be measured. So both are dropped, and measured anew.
	case w.samples > remeasureSamples:
		return Windows{}
	case w.samples == 1: // it may include the burst of a traffic shaper
		return w
	case w.samples == 2:
		w.rate = total
	}
	w.rate += (total - w.rate) / 4
	w.peak = max(w.peak, w.rate)
	// This is n for n connections of equal rate. Nearly idle ones hardly count, so they take no share of the window.
	if total > 0 {
		w.connections = total * total / squares
	}
	onTrial := w.narrowedAt > 0 && w.samples-w.narrowedAt <= trialSamples
	switch full := fullShare * w.peak; {
	case total <= full && client > loneShare*total:
		// A lone client has slowed down. Its acknowledgements may wait behind the node's own bursts, and no other
		// connection fills such gaps, so it needs an unlimited window.
		w.narrowed = 0
		w.narrowedAt = 0
		w.resumeAt = w.samples + gapSamples
	case max(w.rate, total) <= full:
		// The link is not full, so the windows double.
		if onTrial {
			w.pause = min(2*w.pause+1, maxPauseSamples)
		}
		w.narrowed = max(w.narrowed-1, 0)
		w.narrowedAt = 0
		w.resumeAt = max(w.resumeAt, w.samples+w.pause)
	case w.narrowed < lifted && total > full && w.samples >= w.resumeAt:
		// The link is full, so the windows are halved.
		w.narrowed++
		w.narrowedAt = w.samples
	case w.narrowed == lifted && !onTrial:
		// The narrowest windows have kept the link full, so the backoff ends.
		w.pause = 0
	}
	return w
}

// Limit returns the window of a connection in bytes, or 0 for no limit. roundTrip is the lowest that its path has had.
// ownQueue is how much longer it queues now than the other connections. That queue is not on this node's link. Half of
// it is compensated, so the connection keeps half of its share, and a queue that it causes itself still drains.
func (w Windows) Limit(roundTrip, ownQueue time.Duration, segmentBytes int) int {
	if w.narrowed == 0 || roundTrip > farRoundTrip {
		return 0
	}
	// This is the connection's share of the bandwidth-delay product, with room for the permitted queue.
	share := int(w.peak / w.connections * (roundTrip + max(targetQueue, ownQueue/2)).Seconds())
	// That share is the narrowest window. Each halving that has not happened yet doubles it.
	return max(share, minSegments*segmentBytes) << (lifted - w.narrowed)
}
