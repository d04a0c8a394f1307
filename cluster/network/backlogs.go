package network

import (
	"time"

	"tiercel/messages"
)

// backlogWindow is the time over which saturation is judged. Content must have waited for half of it.
const backlogWindow = 4 * time.Second

// Sent has the transport's counters for one peer.
type Sent struct {
	Peer       string
	Bytes      uint64
	Backlogged time.Duration
}

// Backlogs finds the peers to which one node sends as much as the network carries. The zero value is ready.
type Backlogs struct {
	since     time.Time
	start     map[string]Sent
	saturated []*messages.PeerProblem
}

// Update returns the peers that were saturated in the last complete window.
func (b *Backlogs) Update(counters []Sent, now time.Time) []*messages.PeerProblem {
	window := now.Sub(b.since)
	if window < backlogWindow {
		return b.saturated
	}
	start := b.start
	*b = Backlogs{since: now, start: make(map[string]Sent)}
	for _, s := range counters {
		b.start[s.Peer] = s
		old := start[s.Peer]
		if s.Backlogged-old.Backlogged >= window/2 && s.Bytes > old.Bytes && len(b.saturated) < maxProblems {
			b.saturated = append(b.saturated, &messages.PeerProblem{
				Peer: s.Peer, Kind: messages.PeerProblem_SATURATED,
				BytesPerSecond: uint64(float64(s.Bytes-old.Bytes) / window.Seconds()),
			})
		}
	}
	return b.saturated
}
