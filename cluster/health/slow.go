package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"tiercel/cluster/model"
)

// DiskSpeed is how long a worker's disk takes to make a write durable.
type DiskSpeed struct {
	Node     string
	DiskType string
	Sync     time.Duration // 0: not known
	Age      time.Duration // of the measurement
	// PerPage is the time of a sync divided by the pages that the disk transferred for its node meanwhile. Unlike Sync,
	// it does not grow with the queue.
	PerPage time.Duration
	// Latest is the newest of the measurements whose median is Sync; 0: the same. An idle disk is measured rarely, so
	// LatestAge may be much greater than Age.
	Latest, LatestAge time.Duration
}

// OrdinaryMiB is how long an ordinary disk takes to transfer 1 MiB. That time is not part of DiskSpeed.Sync.
const OrdinaryMiB = time.Second / 64

// A disk is slow when its syncs take longer than slowFloor and slowFactor times as long as
// those of its peers, for slowAfter. It is trusted again when they have taken less than half
// of that for trustedAfter, which doubles with each relapse up to trustedAfterMost.
// A disk that takes less than slowFactor times as long for each page is only busy.
const (
	slowFloor        = 50 * time.Millisecond
	slowFactor       = 5
	slowAfter        = 3 * time.Second
	trustedAfter     = 30 * time.Second
	trustedAfterMost = 10 * time.Minute
	// measuredFor is the age at which a measurement is ignored.
	measuredFor = 10 * time.Second
)

// SlowDisks finds disks that are much slower than their peers. The zero value is ready.
type SlowDisks struct{ disks map[string]*diskState }

type diskState struct {
	slow        bool
	changing    time.Time // since when measurements contradict slow; zero if they agree
	trusted     time.Time // when it was last found to be fast again
	wait        time.Duration
	reason      string
	stopsCoding bool // see KeepsCoding
}

// Update takes the newest measurement of every worker. Workers that are missing are
// forgotten; one whose speed is not known stays as it was.
func (s *SlowDisks) Update(disks []DiskSpeed, now time.Time) {
	disks = slices.Clone(disks)
	for i := range disks {
		if disks[i].Age >= measuredFor {
			disks[i].Sync = 0
		}
	}
	times := syncTimesOf(disks, func(d DiskSpeed) time.Duration { return d.Sync })
	pageTimes := syncTimesOf(disks, func(d DiskSpeed) time.Duration { return d.PerPage })
	latestTimes := syncTimesOf(
		slices.DeleteFunc(slices.Clone(disks), func(d DiskSpeed) bool { return d.LatestAge >= slowAfter }),
		func(d DiskSpeed) time.Duration { return max(d.Sync, d.Latest) })
	judged := make(map[string]*diskState, len(disks))
	for _, d := range disks {
		state := s.disks[d.Node]
		// An unconfirmed disk becomes slow only after measuredFor, in place of slowAfter.
		confirmed := state == nil || latestTimes.confirm(d)
		if state == nil {
			// Judge a new disk immediately, so that a new master does not trust the slow disk that made the old master
			// hand over. Workers never report a single sample.
			state = &diskState{wait: trustedAfter, changing: now.Add(-slowAfter)}
		}
		judged[d.Node] = state
		peers, known := times.ofPeers(d)
		perPage, _ := pageTimes.ofPeers(d)
		// Without a measurement or peers, the verdict stays. The last term is a disk that is only busy: its syncs may
		// be long, but its time for each page is not. That prevents a new verdict, and does not end an existing one.
		if d.Sync == 0 || !known || (!state.slow && d.PerPage < slowFactor*perPage) {
			state.changing = time.Time{}
			continue
		}
		state.update(d.Sync, peers, confirmed, now)
		state.stopsCoding = state.slow && (state.stopsCoding || replicasAreFaster(d.Sync, peers))
	}
	s.disks = judged
}

// Reason returns why a worker's disk is slow, or "".
func (s *SlowDisks) Reason(node string) string {
	if d := s.disks[node]; d != nil && d.slow {
		return d.reason
	}
	return ""
}

// KeepsCoding reports whether a disk is slow, but coded writes should rather wait for it than fall back to replicas. A
// disk without content seems faster than it is, so the answer stays false until the disk is trusted again.
func (s *SlowDisks) KeepsCoding(node string) bool {
	d := s.disks[node]
	return d != nil && d.slow && !d.stopsCoding
}

// replicasAreFaster compares two ways to store a full extent. If coded, it waits for a sync of the slow disk. As
// replicas, it is also written whole, and read again for its conversion, which writes the same fragments.
func replicasAreFaster(sync, peers time.Duration) bool {
	return sync > 2*(peers+model.MaxExtentBytes>>20*OrdinaryMiB)
}

func slowLimit(peers time.Duration) time.Duration { return max(slowFloor, slowFactor*peers) }

// confirm reports whether a disk is also slow by its latest measurement. t has only the disks that were measured at the
// same time. Load from outside slows all disks that share a device, but idle ones notice that seconds later.
func (t syncTimes) confirm(d DiskSpeed) bool {
	peers, known := t.ofPeers(d)
	return known && cmp.Or(d.Latest, d.Sync) > slowLimit(peers)
}

func (d *diskState) update(sync, peers time.Duration, confirmed bool, now time.Time) {
	limit := slowLimit(peers)
	if d.slow {
		// Hysteresis: a disk near the limit would otherwise change its verdict again and again.
		limit /= 2
	}
	// The measurement agrees with the present verdict.
	if d.slow == (sync > limit) {
		d.changing = time.Time{}
		if d.slow {
			d.reason = slowReason(sync, peers)
		}
		return
	}
	if d.changing.IsZero() {
		d.changing = now
	}
	after := slowAfter
	if d.slow {
		after = d.wait
	} else if !confirmed {
		after = measuredFor // all peers have been measured again by then
	}
	if now.Sub(d.changing) < after {
		return
	}
	d.slow = !d.slow
	d.changing = time.Time{}
	switch {
	case !d.slow:
		d.trusted = now
	// A relapse: the disk is slow again soon after it was trusted.
	case !d.trusted.IsZero() && now.Sub(d.trusted) < trustedAfterMost:
		d.wait = min(2*d.wait, trustedAfterMost)
	default:
		d.wait = trustedAfter
	}
	d.reason = slowReason(sync, peers)
}

func slowReason(sync, peers time.Duration) string {
	return fmt.Sprintf("making a write durable takes %s, on the other disks %s", round(sync), round(peers))
}

// round rounds to two significant digits.
func round(d time.Duration) time.Duration {
	for unit := time.Microsecond; ; unit *= 10 {
		if d < 100*unit {
			return d.Round(unit)
		}
	}
}

// syncTimes has the measured sync times, ascending.
type syncTimes struct {
	of     func(DiskSpeed) time.Duration
	all    []time.Duration
	byType map[string][]time.Duration
}

func syncTimesOf(disks []DiskSpeed, of func(DiskSpeed) time.Duration) syncTimes {
	t := syncTimes{of: of, byType: make(map[string][]time.Duration)}
	for _, d := range disks {
		if d.Sync != 0 {
			t.all = append(t.all, of(d))
			t.byType[d.DiskType] = append(t.byType[d.DiskType], of(d))
		}
	}
	slices.Sort(t.all)
	for _, list := range t.byType { // each for itself: the order does not matter
		slices.Sort(list)
	}
	return t
}

// ofPeers returns the median sync time of a measured disk's peers: the disks of the same type if there are at least two
// others, else all others. Of two in the middle it takes the slower.
func (t syncTimes) ofPeers(d DiskSpeed) (median time.Duration, known bool) {
	list := t.byType[d.DiskType]
	if len(list) < 3 {
		list = t.all
	}
	own, measured := slices.BinarySearch(list, t.of(d))
	if !measured || len(list) < 2 {
		return 0, false
	}
	// This is the median of the list without the disk's own time, so the index skips that position.
	middle := (len(list) - 1) / 2
	if middle >= own {
		middle++
	}
	return list[middle], true
}
