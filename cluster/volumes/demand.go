package volumes

import "time"

// Pool groups the volumes of a class that take either its large writes or its other writes.
type Pool struct {
	Class
	Large bool
}

// Pressure says over which disks the writes of a pool are spread.
type Pressure uint8

// The pressures, in ascending order.
const (
	Light      Pressure = iota // one of the best disks of each node
	Steady                     // writes keep coming: all of the best disks
	Concurrent                 // they overlap: also fuller disks
	Backlogged                 // they queue: also disks of other types, if few hosts have the best type
)

// Demand is the recent load of a pool.
type Demand struct {
	Pressure Pressure
	Volumes  int      // the most that it can keep busy
	Entries  []string // of its recent large writes, in order
}

const (
	// demandWindow is the least time over which the writes in flight are averaged.
	demandWindow = 900 * time.Millisecond
	// Writes are steady if steadyWrites of them begin within steadyWithin.
	steadyWrites = 8
	steadyWithin = 10 * time.Second
	// They are concurrent if more than concurrentWrites are in flight on average.
	concurrentWrites = 1.5
	// They are backlogged if they also take backlogDelay on average, in backlogWindows successive windows. That lasts
	// until they have not been concurrent for backlogHold.
	backlogDelay   = 200 * time.Millisecond
	backlogWindows = 3
	backlogHold    = 30 * time.Second
	// A pool can keep steadyVolumes volumes busy, and volumesPerWrite more for each write in flight.
	steadyVolumes   = 12
	volumesPerWrite = 4
)

// Meter derives the Demand of a pool from its writes. The zero value is ready.
type Meter struct {
	begun    [steadyWrites]time.Time // the newest writes of clients, the oldest first
	inFlight int
	changed  time.Time // when inFlight last changed

	windowStart time.Time
	writeTime   time.Duration // of all writes in this window
	finished    int           // writes in this window
	slowWindows int

	seen [Backlogged + 1]time.Time // when each pressure was last observed
	peak float64                   // the highest average in flight, while the writes count as concurrent
}

// Begin notes a write of a client. Other writes raise no demand, so that an idle cluster comes to rest. It reports
// whether the demand has just risen above Light. hold is as in the method Demand.
func (m *Meter) Begin(now time.Time, hold time.Duration) (risen bool) {
	copy(m.begun[:], m.begun[1:])
	m.begun[steadyWrites-1] = now
	// Until steadyWrites writes have begun, the oldest entry is the zero time, and this is false.
	if now.Sub(m.begun[0]) < steadyWithin {
		risen = now.Sub(m.seen[Steady]) >= hold
		m.seen[Steady] = now
	}
	return risen
}

// Add changes the number of writes in flight.
func (m *Meter) Add(writes int, now time.Time) {
	if m.windowStart.IsZero() {
		m.windowStart = now
	}
	// writeTime is the integral of inFlight. Divided by the window's length it gives the average number of writes in
	// flight, and divided by finished their average duration.
	m.writeTime += time.Duration(m.inFlight) * now.Sub(m.changed)
	m.inFlight += writes
	m.finished += max(0, -writes)
	m.changed = now
}

// Demand returns the highest demand within hold, so that pauses between bursts seal no volumes. Call it every second.
func (m *Meter) Demand(now time.Time, hold time.Duration) Demand {
	m.Add(0, now)
	if now.Sub(m.windowStart) >= demandWindow {
		m.endWindow(now)
	}
	d := Demand{Pressure: Concurrent}
	switch {
	case now.Sub(m.seen[Concurrent]) >= hold:
		d.Pressure = Steady
		m.peak = 0
		if now.Sub(m.seen[Steady]) >= hold {
			return Demand{}
		}
	case now.Sub(m.seen[Backlogged]) < backlogHold:
		d.Pressure = Backlogged
	}
	d.Volumes = steadyVolumes + int(volumesPerWrite*m.peak)
	return d
}

func (m *Meter) endWindow(now time.Time) {
	average := float64(m.writeTime) / float64(now.Sub(m.windowStart))
	// Only the writes of clients set seen[Steady], so background writes alone never count as concurrent.
	concurrent := average > concurrentWrites && now.Sub(m.seen[Steady]) < steadyWithin
	if !concurrent || m.writeTime < backlogDelay*time.Duration(m.finished) {
		m.slowWindows = 0
	} else if m.finished > 0 { // a stall is no backlog
		m.slowWindows++
	}
	if concurrent {
		m.seen[Concurrent] = now
		m.peak = max(m.peak, average)
		// A backlog begins only after several slow windows, but any concurrent window extends it. So it lasts even if
		// the writes become fast again once they are spread over more disks.
		if m.slowWindows >= backlogWindows || now.Sub(m.seen[Backlogged]) < backlogHold {
			m.seen[Backlogged] = now
		}
	}
	m.windowStart = now
	m.writeTime = 0
	m.finished = 0
}
