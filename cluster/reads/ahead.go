package reads

import "time"

// nearAheadBytes is the read-ahead that the sequential readers of a node divide among them, however near their holders
// are. A reader gets more than its share only if its rate and round trip need it.
const nearAheadBytes = 8 * NearWindow

// Ahead measures how much a sequential reader must read ahead. The zero value is that of a reader at its start.
//
// The need is what the reader consumes in two round trips. While the read-ahead limits the rate, the need therefore
// doubles with each round trip. It stops growing when the client or a link is the limit.
type Ahead struct {
	need int64

	// Of the current sample:
	began     time.Duration // since the reader's start
	consumed  int64
	roundTrip time.Duration // the longest
}

// Observe returns a after the reader has consumed so many more bytes. age is the time since the reader's start.
// roundTrip is the Base of the link from which the bytes came, or 0 if they were local.
func (a Ahead) Observe(age time.Duration, bytes int64, roundTrip time.Duration) Ahead {
	a.consumed += bytes
	a.roundTrip = max(a.roundTrip, roundTrip)
	// Replies come in bursts, so a sample of less than a round trip would overstate the rate.
	took := age - a.began
	if took <= a.roundTrip {
		return a
	}
	measured := Estimate{Latency: took, Load: a.consumed, Base: a.roundTrip}.PathWindow()
	// The need falls slowly, because a single pause of the client would otherwise cost several round trips.
	return Ahead{need: max(measured, a.need/4*3), began: age}
}

// Limit returns the cost that the reader may have fetched ahead, while its node has so many sequential readers.
func (a Ahead) Limit(readers int) int64 {
	// The four extra shares leave room for new readers, while the others still hold their former, larger shares.
	return max(a.need, min(NearWindow, nearAheadBytes/int64(readers+4)))
}
