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
	// Below fullShare of the peak rate, the windows may be what limits the rate. They then double with each sample, and
	// are lifted after lifted doublings.
	fullShare = 0.7
	lifted    = 4
	// remeasureSamples is how long the peak rate stays valid.
	remeasureSamples = int(time.Minute / WindowsEvery)
)

// Windows limits the TCP receive windows of a node while content arrives at close to the highest rate that it has
// measured (decision 61). More bytes in flight would only wait in a queue, ahead of small requests. The zero value has
// no limit.
type Windows struct {
	rate, peak  float64 // bytes per second of all connections: smoothed; the highest of that
	connections float64 // weighted by their rates
	narrowed    int     // halvings of the windows; 0: no limit
	samples     int
}

// Next returns the state after a sample, which has the bytes per second that each connection received.
func (w Windows) Next(rates []float64) Windows {
	var total, squares float64
	for _, rate := range rates {
		total, squares = total+rate, squares+rate*rate
	}
	switch w.samples++; {
	case w.samples > remeasureSamples:
		return Windows{}
	case w.peak == 0:
		w.rate = total / 2 // the first sample may include the burst of a traffic shaper
	}
	w.rate += (total - w.rate) / 4
	w.peak = max(w.peak, w.rate)
	if total > 0 {
		w.connections = total * total / squares
	}
	if w.rate > fullShare*w.peak {
		w.narrowed = min(w.narrowed+1, lifted)
	} else {
		w.narrowed = max(w.narrowed-1, 0)
	}
	return w
}

// Limit returns the window of a connection in bytes, or 0 for no limit. roundTrip is the lowest that its path has had.
func (w Windows) Limit(roundTrip time.Duration, segmentBytes int) int {
	if w.narrowed == 0 || roundTrip > farRoundTrip {
		return 0
	}
	share := int(w.peak / w.connections * (roundTrip + targetQueue).Seconds())
	return max(share, minSegments*segmentBytes) << (lifted - w.narrowed)
}
