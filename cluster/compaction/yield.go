package compaction

import "time"

// Moved records share volumes with the writes of clients, and links with their connections, so a lower priority cannot
// make them yield. Instead, passes keep queues short, and pause while they delay clients.

const (
	minWindowBytes = 4 << 20
	// queuedMove is the duration from which a move is assumed to have waited in a queue.
	queuedMove = time.Second
	// harmlessMove is the duration below which a move is not the cause of slow writes.
	harmlessMove = 300 * time.Millisecond
	// A pause is pauseFactor times as long as its move, up to maxPause.
	pauseFactor = 4
	maxPause    = time.Minute
	// slowWritesFor is how long a report of slow writes counts.
	slowWritesFor = 5 * time.Second
)

// Window is how much content a pass may have in flight: about as much as it moves in a second. The zero value is the
// smallest window.
type Window struct{ bytes uint64 }

// Bytes returns its size.
func (w *Window) Bytes() uint64 { return max(w.bytes, minWindowBytes) }

// Moved adapts it to the duration of a move. It does not grow beyond most.
func (w *Window) Moved(bytes uint64, took time.Duration, most uint64) {
	if took < queuedMove {
		w.bytes = min(w.Bytes()+bytes, most)
	} else {
		w.bytes -= min(w.bytes, bytes)
	}
}

// Yield pauses all passes while both their moves and the writes of clients are slow.
type Yield struct{ slowUntil, pauseUntil time.Time }

// SlowWrites notes that a gateway has slow writes in flight.
func (y *Yield) SlowWrites(now time.Time) { y.slowUntil = now.Add(slowWritesFor) }

// Moved notes the duration of a move that has just ended.
func (y *Yield) Moved(now time.Time, took time.Duration) {
	if until := now.Add(min(pauseFactor*took, maxPause)); took >= harmlessMove && until.After(y.pauseUntil) {
		y.pauseUntil = until
	}
}

// Paused reports whether no move should start now.
func (y *Yield) Paused(now time.Time) bool {
	return now.Before(y.slowUntil) && now.Before(y.pauseUntil)
}
