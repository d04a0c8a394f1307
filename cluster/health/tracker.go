package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiercel/messages"
)

// Whole missed intervals at which a worker's state changes, and heartbeats in a
// row that bring it back.
const (
	DegradedAt       = 3
	UnreachableAt    = 5
	DecommissionedAt = 10
	RecoverAfter     = 3
)

// steps are the transitions by missed intervals, one after the other.
var steps = [...]struct {
	from, to messages.WorkerState
	missed   int
}{
	{messages.WorkerState_HEALTHY, messages.WorkerState_DEGRADED, DegradedAt},
	{messages.WorkerState_DEGRADED, messages.WorkerState_UNREACHABLE, UnreachableAt},
	{messages.WorkerState_UNREACHABLE, messages.WorkerState_DECOMMISSIONED, DecommissionedAt},
}

// Transition is a change of a worker's state, to be logged.
type Transition struct {
	Node     string
	From, To messages.WorkerState
	Missed   int
	Cause    string
}

// Tracker is one master's view. It begins with the states that the log has
// and one interval of grace, so that masters that change often neither forget a
// dead worker nor condemn a live one.
type Tracker struct {
	interval time.Duration
	workers  map[string]*worker
	ticked   time.Time
}

type worker struct {
	state         messages.WorkerState
	lastHeartbeat time.Time // last heartbeat, real or inferred from the logged state or a readmission
	last          time.Time // last real heartbeat; zero if none
	row           int       // heartbeats in a row
	excusedUntil  time.Time // see Excuse
	neededUntil   time.Time // see Readmit
}

// NewTracker begins at now.
func NewTracker(interval time.Duration, now time.Time) *Tracker {
	return &Tracker{interval: interval, workers: make(map[string]*worker), ticked: now}
}

// resumeAt is the number of missed heartbeats that a new master assumes for each logged state.
var resumeAt = map[messages.WorkerState]int{
	messages.WorkerState_DEGRADED: DegradedAt, messages.WorkerState_UNREACHABLE: UnreachableAt,
	messages.WorkerState_DECOMMISSIONED: DecommissionedAt,
}

// Follow takes over the logged state of a worker; one that has left is forgotten.
func (t *Tracker) Follow(node string, state messages.WorkerState, now time.Time) {
	w := t.workers[node]
	switch {
	case state == messages.WorkerState_LEFT:
		delete(t.workers, node)
	case w == nil:
		// The invented heartbeat makes the count of missed ones continue from the logged state, after one interval.
		grace := now.Add(t.interval)
		t.workers[node] = &worker{state: state, lastHeartbeat: grace.Add(-time.Duration(resumeAt[state]) * t.interval)}
	default:
		w.state = state
	}
}

// Excuse records that the host of a worker is in maintenance now. Such a worker is not decommissioned, and one
// heartbeat makes it healthy again. Both hold for RecoverAfter further intervals, because a script may end the
// maintenance while the worker is still starting.
func (t *Tracker) Excuse(node string, now time.Time) {
	if w := t.workers[node]; w != nil {
		w.excusedUntil = now.Add(RecoverAfter * t.interval)
	}
}

// Readmit records that workers have just reported, and that writes are rejected without them. Each is healthy at the
// next Tick. Its report counts as a heartbeat, because the next real one may be a whole interval away.
func (t *Tracker) Readmit(nodes []string, now time.Time) {
	for _, node := range nodes {
		if w := t.workers[node]; w != nil && w.state != messages.WorkerState_HEALTHY {
			w.lastHeartbeat = now
			w.neededUntil = now.Add(t.interval)
		}
	}
}

// RecordHeartbeat notes a heartbeat.
func (t *Tracker) RecordHeartbeat(node string, now time.Time) {
	w := t.workers[node]
	if w == nil {
		return
	}
	// A heartbeat that is late by less than an interval still counts as consecutive.
	if !w.last.IsZero() && now.Sub(w.last) < 2*t.interval {
		w.row++
	} else {
		w.row = 1
	}
	w.lastHeartbeat = now
	w.last = now
}

// Missed is how many whole intervals a worker has missed.
func (t *Tracker) Missed(node string, now time.Time) int {
	w := t.workers[node]
	if w == nil {
		return 0
	}
	return max(0, int(now.Sub(w.lastHeartbeat)/t.interval))
}

// Shown returns the number of missed heartbeats to display. A heartbeat less than half an interval late does not count.
// If this master has had no heartbeat from the worker, the count continues from last, its newest logged transition. now
// is the tracker's time, and clock the wall time, in which the log dates transitions.
func (t *Tracker) Shown(node string, last *messages.WorkerTransition, now, clock time.Time) int {
	w := t.workers[node]
	if w == nil {
		return 0
	}
	missed := t.Missed(node, now)
	if missed == 1 && now.Sub(w.lastHeartbeat) < t.interval+t.interval/2 {
		return 0
	}
	if w.last.IsZero() && w.state != messages.WorkerState_HEALTHY && last.GetMissed() > 0 {
		since := max(0, clock.Sub(time.UnixMilli(last.GetAtUnixMs())))
		return max(missed, int(last.GetMissed())+int(since/t.interval))
	}
	return missed
}

// Later advances seenAt by deaf, the time for which this node could not receive, but not beyond now.
func Later(seenAt time.Time, deaf time.Duration, now time.Time) time.Time {
	if seenAt = seenAt.Add(deaf); seenAt.After(now) {
		return now
	}
	return seenAt
}

// LastHeartbeat returns when this master last got a heartbeat from node, or the zero time.
func (t *Tracker) LastHeartbeat(node string) time.Time {
	if w := t.workers[node]; w != nil {
		return w.last
	}
	return time.Time{}
}

// Tick returns the transitions that are due, ordered by node. Call it several times per interval, after recording all
// received heartbeats. A gap of more than an interval between calls means that this node was paused, and does not count
// against the workers.
func (t *Tracker) Tick(now time.Time) []Transition {
	if late := now.Sub(t.ticked); late > t.interval {
		for _, w := range t.workers {
			w.lastHeartbeat = w.lastHeartbeat.Add(late)
		}
	}
	t.ticked = now
	var out []Transition
	for node, w := range t.workers {
		missed := t.Missed(node, now)
		excused := now.Before(w.excusedUntil)
		if cause := w.whyRecovered(now); cause != "" && missed == 0 {
			out = append(out, Transition{Node: node, From: w.state, To: messages.WorkerState_HEALTHY, Cause: cause})
			continue
		}
		// In maintenance, a worker still becomes degraded and unreachable. Only its decommissioning is held back.
		if excused && w.state == messages.WorkerState_UNREACHABLE {
			continue
		}
		for _, s := range steps {
			if w.state == s.from && missed >= s.missed {
				out = append(out, Transition{
					Node: node, From: s.from, To: s.to, Missed: s.missed,
					Cause: fmt.Sprintf("%d heartbeats missed", s.missed),
				})
				break
			}
		}
	}
	slices.SortFunc(out, func(a, b Transition) int { return cmp.Compare(a.Node, b.Node) })
	return out
}

// whyRecovered returns why an unhealthy worker that has missed no heartbeat becomes healthy, or "" if it does not.
func (w *worker) whyRecovered(now time.Time) string {
	switch {
	case w.state == messages.WorkerState_HEALTHY:
		return ""
	case now.Before(w.excusedUntil) && w.row > 0:
		return "it returned from maintenance"
	case now.Before(w.neededUntil):
		return "it responds, and writes need it"
	case w.row >= RecoverAfter:
		return fmt.Sprintf("%d heartbeats in a row", w.row)
	}
	return ""
}

// Brake is the storm brake. When many workers are missing at the same time, a network failure is more likely than many
// disk failures, and re-replication would make it worse.
type Brake struct {
	Share  float64       // of the workers; 0.3
	Window time.Duration // in which they went missing
	since  map[string]time.Time
	Held   bool // engaged
}

// MinBrakeWorkers is the size from which a cluster has a brake.
const MinBrakeWorkers = 5

// Threshold returns how many of n workers must be missing to engage the brake: more than Share, and at least two.
func (b *Brake) Threshold(n int) int { return max(2, int(b.Share*float64(n))+1) }

// Update engages the brake, or releases it when the workers are back. missing has the workers that are degraded or
// worse and have not left. n counts all workers except those decommissioned before this storm.
func (b *Brake) Update(missing []string, n int, now time.Time) (engaged bool, reason string) {
	if b.since == nil {
		b.since = make(map[string]time.Time)
	}
	away := make(map[string]bool, len(missing))
	for _, node := range missing {
		away[node] = true
	}
	maps.DeleteFunc(b.since, func(node string, _ time.Time) bool { return !away[node] })
	fresh := 0
	for _, node := range missing {
		if _, ok := b.since[node]; !ok {
			b.since[node] = now
		}
		if now.Sub(b.since[node]) <= b.Window {
			fresh++
		}
	}
	// Only workers that went missing within the window engage the brake, but all missing ones keep it engaged.
	switch threshold := b.Threshold(n); {
	case !b.Held && n >= MinBrakeWorkers && fresh >= threshold:
		b.Held = true
	case b.Held && len(missing) < threshold:
		b.Held = false
	}
	if b.Held {
		reason = fmt.Sprintf("%d of %d workers went missing within %v", len(missing), n, b.Window)
	}
	return b.Held, reason
}

// Seed sets since when a worker has been missing, according to the log. A time in the future counts as now.
func (b *Brake) Seed(node string, since, now time.Time) {
	if since.After(now) {
		since = now
	}
	if b.since == nil {
		b.since = make(map[string]time.Time)
	}
	if _, ok := b.since[node]; !ok {
		b.since[node] = since
	}
}

// Release releases the brake at an operator's request. Workers that are already missing do not engage it again.
func (b *Brake) Release(now time.Time) {
	b.Held = false
	for node := range b.since {
		// Any time before the window will do: Update then no longer counts the worker as fresh.
		b.since[node] = now.Add(-2 * b.Window)
	}
}
