package disk

import (
	"slices"
	"sync/atomic"
	"time"

	rules "tiercel/cluster/health"
)

// syncs measures how long the disk takes to make a write durable, and how much work of this node it does meanwhile.
// The master compares disks by both (health.DiskSpeed).
type syncs struct {
	count, ns      atomic.Int64    // since the last report, written by the volumes' actors
	recent         []time.Duration // mean sync time of each recent report that had syncs
	wholeNs, bytes atomic.Int64    // since the last report: the time with transfers, and their size
	perPage        []time.Duration // like recent
	idle           int             // consecutive reports without a sync
	byVolume       atomic.Bool     // a volume has synced since the last probe
}

const (
	pageBytes = 4 << 10 // the least that a disk transfers
	// syncReports is how many reports the median covers, so that a single slow one is ignored.
	syncReports = 3
	// idleReports is the number of reports without a write after which the disk is probed with a small write.
	idleReports = 5
	// watchedSync is the sync time from which an idle disk is probed with every report. A slow disk gets no new
	// content, so only probes can show that it has recovered.
	watchedSync = 20 * time.Millisecond
)

// add counts one write that was made durable, while the disk transferred so many bytes for this node. Their time on an
// ordinary disk is not part of the sync time.
func (s *syncs) add(took time.Duration, bytes int64) {
	s.wholeNs.Add(int64(took))
	s.bytes.Add(max(bytes, pageBytes))
	s.count.Add(1)
	s.ns.Add(int64(max(time.Microsecond, took-time.Duration(bytes)*rules.OrdinaryMiB/(1<<20))))
}

// report returns the median of the last reports, 0 until there are enough of them, and
// whether the disk should be measured with a small write.
func (s *syncs) report() (median time.Duration, probe bool) {
	if n := s.count.Swap(0); n > 0 {
		s.recent = append(s.recent, time.Duration(s.ns.Swap(0)/n))
		s.recent = s.recent[max(0, len(s.recent)-syncReports):]
		s.perPage = append(s.perPage, time.Duration(s.wholeNs.Swap(0)/max(1, s.bytes.Swap(0)/pageBytes)))
		s.perPage = s.perPage[len(s.perPage)-len(s.recent):]
		s.idle = 0
	} else {
		s.idle++
	}
	// An idle disk is probed in each round until there are enough samples.
	if len(s.recent) < syncReports {
		return 0, s.idle > 0
	}
	sorted := slices.Sorted(slices.Values(s.recent))
	median = sorted[len(sorted)/2]
	// The slowest sample decides, and not the median, so one slow report is enough to keep the probes frequent.
	return median, s.idle >= idleReports || (s.idle > 0 && sorted[len(sorted)-1] >= watchedSync)
}

// pageTime returns the median time per page of the last reports, 0 until there are enough of them.
func (s *syncs) pageTime() time.Duration {
	if len(s.perPage) < syncReports {
		return 0
	}
	return slices.Sorted(slices.Values(s.perPage))[syncReports/2]
}

// latest returns the sync time of the newest report that had syncs, or 0.
func (s *syncs) latest() time.Duration {
	if len(s.recent) == 0 {
		return 0
	}
	return s.recent[len(s.recent)-1]
}
