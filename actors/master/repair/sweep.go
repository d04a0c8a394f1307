package repair

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// sweep compares all copies on one disk with the catalog.
type sweep struct {
	attachment  uint64 // from the disk's report; it changes when the disk is opened again
	requestedAt time.Time
	request     uint64                            // of the page in flight; 0: none
	reports     map[uint64]*messages.VolumeReport // so far
	before      map[uint64]*messages.VolumeMember // verified members on this disk when it was asked
	after       uint64                            // compare only in a round whose number is higher
	whole       bool                              // every page has come
	next        time.Time                         // not asked before
	finishedAt  time.Time                         // when the first sweep of this disk finished
	unlisted    map[uint64]bool                   // the volumes whose copy was no member in the last finished sweep
	adopting    map[uint64]bool                   // those of them whose adoption it has proposed
}

// sweptPerTick limits the copies of the sweeps that begin in one tick, on average. With more than sweepEveryTicks times
// as many copies, the pause between two sweeps of a disk grows instead of the master's load.
const sweptPerTick = 4000

// sweepTurn shares sweptPerTick among the disks.
type sweepTurn struct {
	at    time.Time // no sweep begins before
	first int       // index of the disk that has waited longest
}

// sweepCopies asks one disk after the other for all its copies. It compares them with a read of the catalog that
// began after the answer.
func (r *Repair) sweepCopies(ctx *runtime.Context) {
	now := ctx.Now()
	turn := &r.sweepTurn
	disks := r.disks
	// An idle period saves up at most one tick's share of sweptPerTick.
	if earliest := now.Add(-r.cfg.ReconcileTick); turn.at.Before(earliest) {
		turn.at = earliest
	}
	first := turn.first
	waits := false
	turn.first = 0
	for n := range disks {
		i := (first + n) % len(disks)
		disk := disks[i]
		state := r.diskRows[i].State
		// Any state but HEALTHY, even DEGRADED, postpones the sweep. A sweep in progress keeps its pages.
		if state != messages.WorkerState_HEALTHY || !r.reached(disk) {
			continue
		}
		s := r.sweeps[disk]
		if s == nil {
			s = &sweep{attachment: r.attachment(disk)}
			r.sweeps[disk] = s
		}
		switch {
		case s.whole && r.round > s.after:
			// The rows of this round were requested after the last page had arrived, so they are newer than the
			// reports.
			pause := time.Duration(sweepEveryTicks.Get(ctx)) * r.cfg.ReconcileTick
			// True means that an unreadable volume needs a copy on this disk, and that its return was proposed.
			if r.reconcileSweep(ctx, disk, s) {
				pause = min(pause, orderAgain.Get(ctx)) // in case the proposal fails
			}
			*s = sweep{
				next: now.Add(pause), finishedAt: cmp.Or(s.finishedAt, now), attachment: s.attachment,
				unlisted: r.unlistedIn(disk, s), adopting: s.adopting,
			}
		case s.whole:
		case s.request != 0 && now.Sub(s.requestedAt) < orderAgain.Get(ctx):
		case now.Before(s.next), waits:
		case now.Before(turn.at):
			// This tick's share is used up. No later disk may overtake this one, which is first in the next round.
			turn.first = i
			waits = true
		default:
			*s = sweep{
				reports: make(map[uint64]*messages.VolumeReport), before: r.verifiedOn(disk), finishedAt: s.finishedAt,
				attachment: s.attachment, unlisted: s.unlisted, adopting: s.adopting,
			}
			turn.at = turn.at.Add(time.Duration(len(s.before)) * r.cfg.ReconcileTick / sweptPerTick)
			r.requestPage(ctx, disk, s, 0)
		}
	}
}

func (r *Repair) attachment(disk string) uint64 {
	return r.scores.GetDisks()[disk].GetReport().GetAttachment()
}

// forgetDetached discards what this master knows about the copies on disks that are gone, or were opened again. A disk
// may return with old content, so it is swept without a pause.
func (r *Repair) forgetDetached() {
	maps.DeleteFunc(r.sweeps, func(disk string, s *sweep) bool {
		if _, known := slices.BinarySearch(r.disks, disk); known && s.attachment == r.attachment(disk) {
			return false
		}
		maps.DeleteFunc(r.verified, func(c replication.Copy, _ verifiedCopy) bool { return c.Disk == disk })
		return true
	})
}

func (r *Repair) verifiedOn(disk string) map[uint64]*messages.VolumeMember {
	out := make(map[uint64]*messages.VolumeMember)
	for _, row := range r.view.On(disk) {
		if m := row.MemberOn(disk); m != nil && m.Verified && row.State != messages.VolumeState_OPEN {
			out[row.Id] = m
		}
	}
	return out
}

// unlistedIn returns the volumes of which a sweep has found a copy that is no member.
func (r *Repair) unlistedIn(disk string, s *sweep) map[uint64]bool {
	// The plan adds no new member on a disk that has such a copy of an unreadable volume. The new copy would overwrite
	// the old one, which the volume may need.
	unlisted := make(map[uint64]bool)
	for id := range s.reports {
		if r.rows[id].MemberOn(disk) == nil {
			unlisted[id] = true
		}
	}
	return unlisted
}

func (r *Repair) requestPage(ctx *runtime.Context, disk string, s *sweep, after uint64) {
	// The number must not be 0, which stands for no page in flight.
	s.request = ctx.Rand() | 1
	s.requestedAt = ctx.Now()
	m := &messages.ReportVolumes{Header: r.header(), After: after}
	m.Header.Request = s.request
	ctx.Request(r.diskActor(ctx, disk), m)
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
		s.reports[report.Volume] = report
		last = report.Volume
	}
	if m.More && last > 0 {
		r.requestPage(ctx, m.Disk, s, last)
		return
	}
	s.whole = true
	s.after = r.round // the read of the next tick is new enough
}

// reconcileSweep acts on the differences between a disk's copies and the catalog. The rows are newer than the
// reports, so a copy whose volume was dropped can be deleted, and so can a copy that others have replaced. A copy or
// volume that this log never created may be newer than the rows, so it is adopted or quarantined, never deleted.
// It reports whether an unreadable volume needs one of the copies.
func (r *Repair) reconcileSweep(ctx *runtime.Context, disk string, s *sweep) (needed bool) {
	r.reportAbsent(ctx, disk, s)
	s.adopting = make(map[uint64]bool)
	for _, id := range slices.Sorted(maps.Keys(s.reports)) {
		report := s.reports[id]
		row := r.rows[id]
		m := row.MemberOn(disk)
		// The copy is unknown if this log never issued its replica generation, and has not adopted it either.
		unknown := !storage.IssuedGeneration(r.cluster(), report.ReplicaGen) &&
			(m == nil || m.ReplicaGen != report.ReplicaGen)
		switch {
		// The volume was truncated after a loss, and this copy has bytes beyond its new end.
		case replication.HasLostContent(r.cluster(), row, disk, report):
			r.extend(ctx, disk, row, report.End)
			needed = true
		case r.adoptRecovered(ctx, disk, row, report, unknown):
		case r.adopt(ctx, disk, row, m, report):
		// The volume's id is one that this log has not used, or has skipped or quarantined. So it was not dropped, and
		// may have content that is newer than the catalog. With true, drop quarantines the copy.
		case row == nil && storage.MayBeData(r.cluster(), id):
			r.drop(ctx, disk, id, report.ReplicaGen, true,
				fmt.Sprintf("volume %d was never made here, as far as the catalog knows; the counter is at %d", id,
					r.cluster().NextVolume))
		// The volume was dropped, but this copy comes from lost log entries, and may have other content.
		case row == nil && unknown:
			r.drop(ctx, disk, id, report.ReplicaGen, true, lostPart)
		// The usual case: the disk has missed the order to delete the copy.
		case row == nil:
			r.dropUnchecked(ctx, disk, id, report.ReplicaGen, "its volume was dropped")
		case row.State == messages.VolumeState_OPEN:
			// The copies of an open volume still change, and are not repair's concern until the seal.
		case unknown && !m.GetVerified():
			// The copy may be the only one with the content, so it stays until the other members are confirmed.
			if r.seenElsewhere(row, disk, s.requestedAt) {
				r.drop(ctx, disk, id, report.ReplicaGen, true, lostPart)
			}
		// The copy was a member once, and was replaced, for example while its disk was offline.
		case m == nil:
			if r.resolveUnlisted(ctx, disk, row, report) == replication.Adopt {
				s.adopting[id] = true
				needed = true
			}
		case m.Verified && s.before[id] != nil && s.before[id].ReplicaGen == m.ReplicaGen:
			// Only a member that was verified before the sweep began can be judged. The report of any other may show a
			// copy that was still being filled. Outdated means that the volume's only copy is intact but lacks
			// committed bytes, as on a disk restored from a snapshot. It must not count as damaged, because compaction
			// would then move its records.
			if replication.Outdated(row, report) {
				r.recordLoss(ctx, row, m, report.End)
			} else if why := wrongCopy(row, m, report); why != "" {
				r.markDamaged(ctx, row, m, why)
			}
		}
	}
	// What remains are the members that were verified before the sweep began, and that the disk has not reported.
	maps.DeleteFunc(s.before, func(id uint64, _ *messages.VolumeMember) bool { return s.reports[id] != nil })
	for _, id := range slices.Sorted(maps.Keys(s.before)) {
		row := r.rows[id]
		if m := row.MemberOn(disk); m != nil && m.Verified && m.ReplicaGen == s.before[id].ReplicaGen &&
			row.State != messages.VolumeState_OPEN {
			r.markDamaged(ctx, row, m, "its file is gone")
		}
	}
	return needed
}

// lostPart is the reason for setting aside a copy that this log never created.
const lostPart = "it was made in a part of the log that the cluster has lost: " +
	"the disks of voters had been restored from an older state"

// seenElsewhere reports whether sweeps before the given time confirmed that the volume can be read from other disks.
// Until then, a copy that the catalog does not know may be needed.
func (r *Repair) seenElsewhere(row *messages.VolumeRow, disk string, before time.Time) bool {
	return row.Tolerates(func(m *messages.VolumeMember) bool {
		return m.Disk != disk && m.Whole() && r.swept(m.Disk, before)
	}) >= 0
}

// swept reports whether this master has finished a sweep of a disk, since the disk was last opened and before the given
// time.
func (r *Repair) swept(disk string, before time.Time) bool {
	s := r.sweeps[disk]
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
	case !report.Sealed && row.LiveBytes > 0: // scrub and repair would read it only up to its old watermark
		return "its files are older than its seal"
	}
	return ""
}

// onDamaged marks a copy of a sealed volume as damaged. The next plan replaces it.
func (r *Repair) onDamaged(ctx *runtime.Context, m *messages.CopyDamaged) {
	row := r.rows[m.Volume]
	member := row.MemberOn(m.Disk)
	// With another replica generation, the report is about an earlier copy on that disk, which was replaced.
	if member == nil || member.ReplicaGen != m.ReplicaGen || member.Damaged || row.State == messages.VolumeState_OPEN {
		return
	}
	r.markDamaged(ctx, row, member, m.Cause)
}
