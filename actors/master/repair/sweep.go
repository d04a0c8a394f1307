package repair

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/storage"
	"tiercel/messages"
)

// sweep compares all copies on one worker with the catalog.
type sweep struct {
	requestedAt time.Time
	request     uint64                            // of the page in flight; 0: none
	reports     map[uint64]*messages.VolumeReport // so far
	before      map[uint64]*messages.VolumeMember // verified members on this worker when it was asked
	after       uint64                            // compare only with a lookup whose number is higher
	whole       bool                              // every page has come
	next        time.Time                         // not asked before
	finishedAt  time.Time                         // when the first sweep of this worker finished
}

// sweptPerTick limits the copies of the sweeps that begin in one tick, on average. With more than sweepEveryTicks times
// as many copies, the pause between two sweeps of a worker grows instead of the master's load.
const sweptPerTick = 4000

// sweepTurn shares sweptPerTick among the workers.
type sweepTurn struct {
	at    time.Time // no sweep begins before
	first int       // index of the worker that has waited longest
}

// sweepCopies asks one worker after the other for all its copies. It compares them with a read of the catalog that
// began after the answer.
func (r *Repair) sweepCopies(ctx *runtime.Context) {
	now, turn, nodes := ctx.Now(), &r.sweepTurn, r.status.WorkerNodes
	if earliest := now.Add(-r.cfg.ReconcileTick); turn.at.Before(earliest) {
		turn.at = earliest
	}
	first, waits := turn.first, false
	turn.first = 0
	for n := range nodes {
		i := (first + n) % len(nodes)
		node, state := nodes[i], r.status.Workers[i].State
		if state != messages.WorkerState_HEALTHY || !r.reached(node) {
			continue
		}
		s := r.sweeps[node]
		if s == nil {
			s = &sweep{}
			r.sweeps[node] = s
		}
		switch {
		case s.whole && r.lookup > s.after:
			r.reconcileSweep(ctx, node, s)
			*s = sweep{
				next:       now.Add(time.Duration(sweepEveryTicks.Get(ctx)) * r.cfg.ReconcileTick),
				finishedAt: cmp.Or(s.finishedAt, now),
			}
		case s.whole:
		case s.request != 0 && now.Sub(s.requestedAt) < orderAgain.Get(ctx):
		case now.Before(s.next), waits:
		case now.Before(turn.at):
			turn.first, waits = i, true
		default:
			*s = sweep{
				reports: make(map[uint64]*messages.VolumeReport), before: r.verifiedOn(node), finishedAt: s.finishedAt,
			}
			turn.at = turn.at.Add(time.Duration(len(s.before)) * r.cfg.ReconcileTick / sweptPerTick)
			r.requestPage(ctx, node, s, 0)
		}
	}
}

func (r *Repair) verifiedOn(node string) map[uint64]*messages.VolumeMember {
	out := make(map[uint64]*messages.VolumeMember)
	for _, row := range r.view.On(node) {
		if m := row.MemberOn(node); m != nil && m.Verified && row.State != messages.VolumeState_OPEN {
			out[row.Id] = m
		}
	}
	return out
}

func (r *Repair) requestPage(ctx *runtime.Context, node string, s *sweep, after uint64) {
	s.request, s.requestedAt = ctx.Rand()|1, ctx.Now()
	m := &messages.ReportVolumes{Header: r.header(), After: after}
	m.Header.Request = s.request
	ctx.Request(r.worker(ctx, node), m)
}

func (r *Repair) onReport(ctx *runtime.Context, m *messages.ReportVolumesReply) {
	s := r.sweeps[m.Disk]
	if s == nil || s.request == 0 || m.Header.GetRequest() != s.request {
		return
	}
	s.request = 0
	if m.Error != nil {
		s.next = ctx.Now().Add(orderAgain.Get(ctx))
		return
	}
	last := uint64(0)
	for _, report := range m.Volumes {
		s.reports[report.Volume], last = report, report.Volume
	}
	if m.More && last > 0 {
		r.requestPage(ctx, m.Disk, s, last)
		return
	}
	s.whole, s.after = true, r.lookup // the read of the next tick is new enough
}

// reconcileSweep acts on the differences between a worker's copies and the catalog. The rows are newer than the
// reports, so a copy that is no member, or whose volume was dropped, can be deleted. A copy or volume that this log
// never created may be newer than the rows, so it is adopted or quarantined, never deleted.
func (r *Repair) reconcileSweep(ctx *runtime.Context, node string, s *sweep) {
	r.reportAbsent(ctx, node, s)
	for _, id := range slices.Sorted(maps.Keys(s.reports)) {
		report, row := s.reports[id], r.rows[id]
		m := row.MemberOn(node)
		unknown := !storage.IssuedGeneration(r.cluster(), report.ReplicaGen) &&
			(m == nil || m.ReplicaGen != report.ReplicaGen)
		switch {
		case r.adoptRecovered(ctx, node, row, report, unknown):
		case r.adopt(ctx, node, row, m, report):
		case row == nil && storage.MayBeData(r.cluster(), id):
			r.drop(ctx, node, id, report.ReplicaGen, true,
				fmt.Sprintf("volume %d was never made here, as far as the catalog knows; the counter is at %d", id,
					r.cluster().NextVolume))
		case row == nil && unknown:
			r.drop(ctx, node, id, report.ReplicaGen, true, lostPart)
		case row == nil:
			r.drop(ctx, node, id, report.ReplicaGen, false, "its volume was dropped")
		case row.State == messages.VolumeState_OPEN:
		case unknown && !m.GetVerified():
			if r.seenElsewhere(row, node, s.requestedAt) {
				r.drop(ctx, node, id, report.ReplicaGen, true, lostPart)
			}
		case m == nil:
			r.drop(ctx, node, id, report.ReplicaGen, false, "the catalog does not list it as a replica of its volume")
		case m.Verified && s.before[id] != nil && s.before[id].ReplicaGen == m.ReplicaGen:
			if why := wrongCopy(row, m, report); why != "" {
				r.markDamaged(ctx, row, m, why)
			}
		}
	}
	maps.DeleteFunc(s.before, func(id uint64, _ *messages.VolumeMember) bool { return s.reports[id] != nil })
	for _, id := range slices.Sorted(maps.Keys(s.before)) {
		row := r.rows[id]
		if m := row.MemberOn(node); m != nil && m.Verified && m.ReplicaGen == s.before[id].ReplicaGen &&
			row.State != messages.VolumeState_OPEN {
			r.markDamaged(ctx, row, m, "its file is gone")
		}
	}
}

// lostPart is the reason for setting aside a copy that this log never created.
const lostPart = "it was made in a part of the log that the cluster has lost: " +
	"the disks of voters had been restored from an older state"

// seenElsewhere reports whether sweeps before the given time confirmed that the volume can be read from other workers.
// Until then, a copy that the catalog does not know may be needed.
func (r *Repair) seenElsewhere(row *messages.VolumeRow, node string, before time.Time) bool {
	return row.Tolerates(func(m *messages.VolumeMember) bool {
		return m.Disk != node && m.Whole() && r.swept(m.Disk, before)
	}) >= 0
}

func (r *Repair) swept(node string, before time.Time) bool {
	s := r.sweeps[node]
	return s != nil && !s.finishedAt.IsZero() && s.finishedAt.Before(before)
}

// wrongCopy returns how a reported copy differs from the verified one in the row, or "" if they match.
func wrongCopy(row *messages.VolumeRow, m *messages.VolumeMember, report *messages.VolumeReport) string {
	switch {
	case report.Damage != "":
		return report.Damage
	case report.ReplicaGen != m.ReplicaGen:
		return fmt.Sprintf("its file is of replica generation %d, not %d", report.ReplicaGen, m.ReplicaGen)
	case report.Erasure != row.Erasure || report.Fragment != m.Fragment:
		return "its file has another fragment"
	case report.End < row.SealedEnd:
		return fmt.Sprintf("it has %d of %d bytes", report.End, row.SealedEnd)
	}
	return ""
}

// onDamaged marks a copy of a sealed volume as damaged. The next plan replaces it.
func (r *Repair) onDamaged(ctx *runtime.Context, m *messages.CopyDamaged) {
	row := r.rows[m.Volume]
	member := row.MemberOn(m.Disk)
	if member == nil || member.ReplicaGen != m.ReplicaGen || member.Damaged || row.State == messages.VolumeState_OPEN {
		return
	}
	r.markDamaged(ctx, row, member, m.Cause)
}
