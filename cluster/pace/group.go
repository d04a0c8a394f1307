package pace

import "time"

const (
	// groupSiblings is the number of concurrent writers below which no write is delayed.
	groupSiblings = 8
	// dividedWriters is the number of concurrent writers from which they may form two groups. Groups of fewer than 24
	// writes cost more processor time than their overlap saves.
	dividedWriters = 48
	// GroupWrites and GroupBytes each make a group full: a larger one saves little more.
	GroupWrites, GroupBytes = 64, 512 << 10
	// MaxGroupDelay is the longest that a write waits for others.
	MaxGroupDelay = 10 * time.Millisecond
)

// Grouping decides how long small writes wait for each other, so that they share messages and syncs. Without it, each
// stage of a write splits the writers into the first one and the rest, and groups stay small. It works like
// commit_delay and commit_siblings of PostgreSQL, but measures both. The zero value is ready for use.
type Grouping struct {
	writers       int           // small writes that are queued or in flight
	peak, earlier int           // most writers in this period, and in the one before
	latency       time.Duration // moving average of a write, without its delay
}

// Arrived counts a small write.
func (g *Grouping) Arrived() {
	g.writers++
	g.peak = max(g.peak, g.writers)
}

// Ended takes a write off the count. took is its time without the delay.
func (g *Grouping) Ended(took time.Duration) {
	g.writers--
	g.latency += (min(took, 4*MaxGroupDelay) - g.latency) / 16
}

// Age begins a new period. After two periods, writers that have gone are no longer waited for.
func (g *Grouping) Age() {
	g.earlier = g.peak
	g.peak = g.writers
}

// Delay returns how long after its first write a group of this size may wait for more: 0 if it is full, else half the
// time of a write.
//
// A group that is half full waits for the time of a whole write. Its writers got their last results together, so the
// others are on their way, and a group that splits once pays for two commits from then on. Writers that arrive at
// random rarely fill half of a group in half the time of a write.
func (g *Grouping) Delay(writes, bytes int) time.Duration {
	expected := max(g.peak, g.earlier)
	full := g.fullAt(expected)
	switch {
	case expected < groupSiblings || writes >= full || bytes >= GroupBytes:
		return 0
	case 2*writes >= full:
		return min(g.latency, MaxGroupDelay)
	}
	return min(g.latency/2, MaxGroupDelay)
}

// fullAt returns the number of writes that make a group full, if that many writers are expected.
//
// While a single group has all writers, the disks wait during its requests, and the processors during its syncs. Two
// groups overlap these stages, but double the syncs. So writers are divided only if there are many, and if writes
// are quick. Slow writes mean that the disks or the processors are the limit already.
func (g *Grouping) fullAt(expected int) int {
	full := expected
	if expected >= dividedWriters && g.latency < MaxGroupDelay {
		full = (expected + 1) / 2
	}
	return min(full, GroupWrites)
}
