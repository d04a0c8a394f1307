package history

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Range is the shape of a series of points.
type Range struct{ Length, Step time.Duration }

// The ranges that are kept.
var (
	Hour = Range{time.Hour, 10 * time.Second}
	Day  = Range{24 * time.Hour, 5 * time.Minute}
)

// Series is points in the order of their times.
type Series = []*messages.HistoryPoint

func (r Range) points() int { return int(r.Length / r.Step) }

// Start returns the start of the step that contains the given time, in Unix milliseconds.
func (r Range) Start(at time.Time) int64 { return at.Truncate(r.Step).UnixMilli() }

// Recent returns the points that lie within the range's length before the newest one.
func (r Range) Recent(s Series) Series {
	return s[before(s, newest(s).GetAtUnixMs()-r.Length.Milliseconds()+1):]
}

// join returns the points of older that come before all of newer, and then newer. So points with future dates are
// dropped once a wrong clock is corrected. Old points are dropped by count and not by age, so a clock that leaps ahead
// removes none.
func (r Range) join(older, newer Series) Series {
	if len(newer) > 0 {
		older = older[:before(older, newer[0].AtUnixMs)]
	}
	all := slices.Concat(older, newer)
	return slices.Delete(all, 0, max(0, len(all)-r.points()))
}

// before returns how many points are earlier than a time.
func before(s Series, unixMs int64) int {
	n := len(s)
	for n > 0 && s[n-1].AtUnixMs >= unixMs {
		n--
	}
	return n
}

func newest(s Series) *messages.HistoryPoint {
	if len(s) == 0 {
		return nil
	}
	return s[len(s)-1]
}

// History is one node's copy. The zero value is empty.
type History struct{ hour, day Series }

// Points returns all points.
func (h *History) Points() *messages.HistoryPoints {
	return &messages.HistoryPoints{Hour: h.hour, Day: h.day}
}

// Add adds a step of Hour that the master has measured. The step of Day keeps the newest sizes, the worst debt and
// health, and the sum of the traffic. Debt is the bytes of missing copies that repair has yet to restore, by tier.
func (h *History) Add(p *messages.HistoryPoint) {
	sum := proto.CloneOf(p)
	sum.AtUnixMs = Day.Start(time.UnixMilli(p.AtUnixMs))
	if last := newest(h.day); last != nil && last.AtUnixMs == sum.AtUnixMs {
		sum.CoveredMs += last.CoveredMs
		sum.Traffic = AddTraffic(sum.Traffic, last.Traffic)
		if last.Workers-last.HealthyWorkers > sum.Workers-sum.HealthyWorkers {
			sum.Workers = last.Workers
			sum.HealthyWorkers = last.HealthyWorkers
		}
		for i := range min(len(sum.DebtBytes), len(last.DebtBytes)) {
			sum.DebtBytes[i] = max(sum.DebtBytes[i], last.DebtBytes[i])
		}
	}
	h.Follow(&messages.HistoryPoints{Hour: Series{p}, Day: Series{sum}})
}

// Report returns a node's report to the master, which says what points the node has.
func (h *History) Report(traffic []*messages.RequestCounts) *messages.ReportTraffic {
	r := &messages.ReportTraffic{Traffic: traffic}
	if len(h.hour) > 0 {
		r.OldestUnixMs = h.hour[0].AtUnixMs
		r.NewestUnixMs = newest(h.hour).AtUnixMs
	}
	return r
}

// Answer returns the master's answer to a report, or nil if neither lacks points of the other.
func (h *History) Answer(r *messages.ReportTraffic) *messages.HistoryPoints {
	own := h.Report(nil)
	// A new master may have fewer points than the node, and asks for the older ones until its hour is full.
	wants := r.OldestUnixMs != 0 && len(h.hour) < Hour.points() &&
		(len(h.hour) == 0 || r.OldestUnixMs < own.OldestUnixMs)
	if !wants && r.NewestUnixMs == own.NewestUnixMs {
		return nil
	}
	// The newest point that the node has is sent again, because a step of Day changes until it is over.
	from := func(s Series) Series { return s[max(0, before(s, r.NewestUnixMs+1)-1):] }
	return &messages.HistoryPoints{Hour: from(h.hour), Day: from(h.day), WantsOlder: wants}
}

// Follow takes over the master's newest points.
func (h *History) Follow(p *messages.HistoryPoints) {
	h.hour = Hour.join(h.hour, p.Hour)
	h.day = Day.join(h.day, p.Day)
}

// Backfill takes over the points of another node that are older than all of this one.
func (h *History) Backfill(p *messages.HistoryPoints) {
	h.hour = Hour.join(p.GetHour(), h.hour)
	h.day = Day.join(p.GetDay(), h.day)
}

// Measure returns a point with the sizes, workers and debt of a cluster, without time and traffic.
func Measure(s *messages.ClusterStatusReply, tiers []*messages.TierReplication) *messages.HistoryPoint {
	p := &messages.HistoryPoint{DebtBytes: make([]uint64, len(model.Tiers))}
	for _, c := range s.Capacity {
		p.Disks = append(p.Disks, &messages.HistoryPoint_Disks{
			Type: c.DiskType, TotalBytes: c.TotalBytes, UsedBytes: c.UsedBytes, FreeBytes: c.FreeBytes,
		})
	}
	for _, t := range s.Totals {
		p.Files += t.Files
		p.LogicalBytes += t.UsedBytes
	}
	for _, w := range s.Workers {
		if w.State != messages.WorkerState_LEFT {
			p.Workers++
		}
		if w.State == messages.WorkerState_HEALTHY {
			p.HealthyWorkers++
		}
	}
	for i := range min(len(tiers), len(p.DebtBytes)) {
		p.DebtBytes[i] = tiers[i].DebtBytes
	}
	return p
}
