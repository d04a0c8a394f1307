package replication

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/compaction"
	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// volume is a sealed volume, or one fragment of a coded one, with its members sorted by their state.
type volume struct {
	row      *messages.VolumeRow
	tier     model.Tier
	fragment uint32
	all      []*volume           // the fragments of row, including this one
	domain   durability.Level    // see durability.DomainOf
	survives durability.Survival // of the whole volume, with its intact members that can be read
	// Numbers of copies: byTier is what the tier wants, target what this volume should have, and wanted as much of
	// target as there are failure domains.
	byTier, target, wanted int
	good                   []*messages.VolumeMember // verified, on a present disk that stays
	leaving                []*messages.VolumeMember // on a present disk that is being drained
	pending                []*messages.VolumeMember // not verified, on a present disk that stays
	failed                 []*messages.VolumeMember // on a disk that has failed or is missing
	away                   []*messages.VolumeMember // on a worker that may come back
	excused                []*messages.VolumeMember // on a disk that is down for maintenance
	gone                   []*messages.VolumeMember // on a replaced disk, or a decommissioned worker
	rescuable              bool                     // a failed disk may have a whole copy
	added                  string                   // disk of the copy that this plan adds
	// disk of the copy that this plan gives up, now or when another copy was read
	removed string
}

// present reports whether a disk answers, or did so a moment ago.
func present(s messages.WorkerState) bool {
	return s == messages.WorkerState_HEALTHY || s == messages.WorkerState_DEGRADED
}

// classify sorts the members of one fragment into the lists of a volume. The first case that applies wins, so only a
// disk that works can be leaving, good or pending.
func (p *planner) classify(row *messages.VolumeRow, fragment uint32) *volume {
	v := &volume{row: row, tier: model.Tier(row.Tier), fragment: fragment, domain: durability.DomainOf(p.cluster, row)}
	// WantedOf counts the members of all fragments, so this is 1 for a fragment of a coded volume.
	v.byTier = tier.WantedOf(row, p.in.Tiers, p.in.ReplicationFactor) / row.Scheme().Fragments()
	v.target = v.byTier
	if row.State == messages.VolumeState_RETIRING {
		// Its content is being moved: it keeps its copies and gets no more.
		v.target = min(v.target, max(1, len(row.Members)))
	}
	v.good = make([]*messages.VolumeMember, 0, v.target)
	v.wanted = max(1, min(v.target, p.holders.Count(v.domain)))
	for _, m := range byDisk(row.Members) {
		if m.Fragment != fragment {
			continue
		}
		d := p.disks[m.Disk]
		switch {
		case d == nil:
			v.away = append(v.away, m)
		case d.State == messages.WorkerState_DECOMMISSIONED || d.State == messages.WorkerState_LEFT:
			v.gone = append(v.gone, m)
		case !present(d.State) && isExcused(d, m):
			v.excused = append(v.excused, m)
		// A missing disk has the state UNREACHABLE even while its worker runs, so this must precede the next case.
		case d.Missing:
			v.failed = append(v.failed, m)
		case !present(d.State):
			v.away = append(v.away, m)
		case d.DiskFailed && isExcused(d, m) && !d.Draining:
			v.excused = append(v.excused, m)
		case d.DiskFailed:
			v.failed = append(v.failed, m)
			// A failed disk may still answer reads. Absent and Unreported occur after a recovery of the catalog: the
			// worker has said that it lacks the copy, or has not said yet how long it is.
			v.rescuable = v.rescuable || (Filled(m) && !m.Damaged && !m.Absent && !m.Unreported)
		case d.Draining:
			v.leaving = append(v.leaving, m)
		case m.Verified && !m.Damaged:
			v.good = append(v.good, m)
		default:
			v.pending = append(v.pending, m)
		}
	}
	return v
}

func byDisk(members []*messages.VolumeMember) []*messages.VolumeMember {
	order := func(a, b *messages.VolumeMember) int { return strings.Compare(a.Disk, b.Disk) }
	if slices.IsSortedFunc(members, order) {
		return members
	}
	return slices.SortedFunc(slices.Values(members), order)
}

// sources returns the disks, without except, that have an intact copy which can be read now. Disks that are being
// drained come last.
func (v *volume) sources(except string) (disks []string) {
	for _, m := range slices.Concat(v.good, v.leaving) {
		if m.Verified && !m.Damaged && m.Disk != except {
			disks = append(disks, m.Disk)
		}
	}
	return disks
}

// hasSource reports whether this fragment can be copied from a member (hasCopy) or rebuilt from k others (readable)
// now. If not, it is no work for a repair or an evacuation, which could wait for ever. The status warns of it instead,
// and a new job starts if a disk returns with an intact copy. Failed disks do not count; see needsRescue.
func (v *volume) hasSource() bool { return v.hasCopy() || v.readable() }

func (v *volume) hasCopy() bool { return len(v.good) > 0 || len(v.sources("")) > 0 }

// isPlannedVolume reports whether this package plans the copies of a volume. An emptied volume needs them only while a
// backup refers to it.
func isPlannedVolume(row *messages.VolumeRow, pins []*messages.BackupPin) bool {
	return row.State != messages.VolumeState_OPEN && row.SealedEnd > 0 &&
		(!compaction.Emptied(row) || compaction.Pinned(pins, row))
}

// urgency orders volumes: those closest to loss first, then the more valuable tier. Tier 3 can be rebuilt, and is last.
// A volume gets one change in a plan, so among its fragments those on draining disks or in maintenance come after the
// lost ones.
func urgency(a, b *volume) int {
	return cmp.Or(one(a.tier == model.TierRebuildable)-one(b.tier == model.TierRebuildable),
		a.survives[durability.Disk]-b.survives[durability.Disk],
		a.survives[durability.Host]-b.survives[durability.Host],
		cmp.Compare(a.tier, b.tier), cmp.Compare(a.row.Id, b.row.Id),
		len(a.leaving)+len(a.excused)-len(b.leaving)-len(b.excused), cmp.Compare(a.fragment, b.fragment))
}

func disksOf(lists ...[]*messages.VolumeMember) []string {
	disks := make([]string, 0, 8)
	for _, list := range lists {
		for _, m := range list {
			disks = append(disks, m.Disk)
		}
	}
	return disks
}
