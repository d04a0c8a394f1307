package worker

import (
	"slices"
	"sync/atomic"
	"time"

	"tiercel/actors/runtime"
	"tiercel/store/datadir"
)

// syncs measures how long the disk takes to make a write durable, less the time that the
// bytes themselves take on an ordinary disk. The master compares workers by it.
type syncs struct {
	count, ns atomic.Int64    // since the last report, written by the volumes' actors
	recent    []time.Duration // mean sync time of each recent report that had syncs
	idle      int             // consecutive reports without a sync
	probing   bool
}

const (
	ordinarySpeed = 64 << 20 // bytes per second
	// syncReports is how many reports the median covers, so that a single slow one is ignored.
	syncReports = 3
	// idleReports is the number of reports without a write after which the disk is probed with a small write.
	idleReports = 5
	// watchedSync is the sync time from which an idle disk is probed with every report. A slow disk gets no new
	// content, so only probes can show that it has recovered.
	watchedSync = 20 * time.Millisecond
)

// syncProbed is the result of a small write that was made durable.
type syncProbed struct {
	began time.Time
	err   error
}

// add counts one write that was made durable.
func (s *syncs) add(took time.Duration, bytes int) {
	s.count.Add(1)
	s.ns.Add(int64(max(time.Microsecond, took-time.Duration(bytes)*time.Second/ordinarySpeed)))
}

// report returns the median of the last reports, 0 until there are enough of them, and
// whether the disk should be measured with a small write.
func (s *syncs) report() (median time.Duration, probe bool) {
	if n := s.count.Swap(0); n > 0 {
		s.recent = append(s.recent, time.Duration(s.ns.Swap(0)/n))
		s.recent = s.recent[max(0, len(s.recent)-syncReports):]
		s.idle = 0
	} else {
		s.idle++
	}
	if len(s.recent) < syncReports {
		return 0, s.idle > 0
	}
	sorted := slices.Sorted(slices.Values(s.recent))
	median = sorted[len(sorted)/2]
	return median, s.idle >= idleReports || s.idle > 0 && sorted[len(sorted)-1] >= watchedSync
}

// probeSync measures an idle disk. Hanging disks are detected in hang.go.
func (w *Worker) probeSync(ctx *runtime.Context) {
	if w.syncs.probing {
		return
	}
	w.syncs.probing = true
	fs, began := ctx.Runtime().FS(), ctx.Now()
	ctx.Offload(func() any { return &syncProbed{began, datadir.ProbeSync(fs)} })
}

func (w *Worker) onSyncProbed(ctx *runtime.Context, m *syncProbed) {
	w.syncs.probing = false
	if m.err == nil {
		w.syncs.add(ctx.Now().Sub(m.began), 0)
	}
}
