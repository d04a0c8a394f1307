package compaction

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Conversion moves the records that the catalog has marked for another scheme. Their volumes do not retire for it:
// ordinary compaction frees the space that they leave (docs/design.md "Conversion").

// wantedSchemes returns the schemes for which records of a volume are marked, in order.
func wantedSchemes(row *messages.VolumeRow) (schemes []model.Scheme) {
	for _, scheme := range slices.Sorted(maps.Keys(row.ConvertBytes)) {
		schemes = append(schemes, model.Scheme(scheme))
	}
	return schemes
}

// Converts reports whether the marked records of a volume may move to a target now.
func (s *Space) Converts(row *messages.VolumeRow, t Target) bool {
	to := formOf(row).with(t.Scheme)
	switch {
	// Compaction is already moving the records of a retiring volume. A volume that AwaitsScan may have records that a
	// recovered catalog does not know yet.
	case row.State == messages.VolumeState_RETIRING || row.AwaitsScan() || Damaged(row) || len(s.sources(row)) == 0 ||
		s.conversionObstacle(to) != "":
		return false
	case !t.Reserved:
		return s.hosts.roomy.Fits(s.hosts.shape(to))
	}
	// On full disks, the records must shrink, and leave enough dead space for their volume to be compacted.
	marked := row.ConvertBytes[uint32(t.Scheme)]
	after := &messages.VolumeRow{
		State: row.State, Members: row.Members, SealedEnd: row.SealedEnd, CommittedEnd: row.CommittedEnd,
		LiveBytes: row.LiveBytes - marked, LiveRecords: row.LiveRecords, Lost: row.Lost, Erasure: row.Erasure,
	}
	written := t.Scheme.MemberBytes(uint64(marked) * uint64(row.Scheme().Data()))
	// Each disk of the volume must also have room for the converted records and for the compaction of the rest, because
	// nothing is freed until both have moved. onShortDisk only tests whether any disk meets the condition.
	return s.shrinks(row, uint64(marked), uint64(marked), to) && s.freeable(after, s.Pressure(row)) &&
		!onShortDisk(row, func(id string) bool {
			disk := s.Disks[id].GetReport()
			return disk != nil && written+uint64(after.LiveBytes) > placement.CompactionRoom(disk)
		})
}

// conversionObstacle says why nothing is converted to a form now, or returns "". It does not look at free space.
func (s *Space) conversionObstacle(to form) string {
	// Repair comes first. That includes repair that the storm brake holds back, although no job runs then.
	if why := s.hosts.obstacle(to); why != "" || (!s.Repairing && !s.hosts.cluster.GetBrake().GetEngaged()) {
		return why
	}
	return "missing copies are restored first"
}

// Conversions returns the volumes whose marked records can be moved now, except those that rest after a failure.
//
// If the disks have no room for that, it returns at most one volume, for a Reserved target, and only after compaction
// has freed what it can. So a full cluster can gain space by a rule.
func (s *Space) Conversions(resting func(volume uint64) bool) (due []*messages.VolumeRow, reserved bool) {
	find := func(reserved bool) (rows []*messages.VolumeRow) {
		for _, row := range s.Rows {
			converts := func(to model.Scheme) bool { return s.Converts(row, Target{to, reserved}) }
			if len(row.ConvertBytes) > 0 && !resting(row.Id) && slices.ContainsFunc(wantedSchemes(row), converts) {
				rows = append(rows, row)
			}
		}
		return rows
	}
	if due = find(false); len(due) > 0 {
		return due, false
	}
	freeing := func(row *messages.VolumeRow) bool {
		return s.freeable(row, s.Pressure(row)) && !Pinned(s.Backups, row) && !s.stranded(row)
	}
	// A Reserved conversion uses the room for compaction, so it waits while compaction can still free a volume.
	if due = find(true); len(due) == 0 || slices.ContainsFunc(s.Rows, freeing) {
		return nil, false
	}
	return due[:1], true
}

// backlog sums up marked records.
type backlog struct {
	volumes int64
	bytes   map[form]int64 // as stored in one replica, by the wanted form
}

func (b *backlog) count(row *messages.VolumeRow, sign int64) {
	if len(row.ConvertBytes) == 0 {
		return
	}
	b.volumes += sign
	for _, scheme := range wantedSchemes(row) {
		to := formOf(row).with(scheme)
		b.bytes[to] += sign * row.ConvertBytes[uint32(scheme)] * int64(row.Scheme().Data())
		if b.bytes[to] == 0 {
			delete(b.bytes, to)
		}
	}
}

// ConversionReport returns what is left to convert, and what that waits for.
func (s *Space) ConversionReport() *messages.ConversionReport {
	left := backlog{bytes: make(map[form]int64)}
	// Rows lacks the postponed volumes, whose marked records Stable has summed up.
	if s.Stable != nil {
		left = backlog{s.Stable.backlog.volumes, maps.Clone(s.Stable.backlog.bytes)}
	}
	r := &messages.ConversionReport{}
	for _, row := range s.Rows {
		left.count(row, 1)
		if len(row.ConvertBytes) > 0 && (Damaged(row) || len(s.sources(row)) == 0) {
			r.Blockers = []string{"some volumes are offline or damaged; " +
				"'tiercel cluster replication files' lists their files"}
		}
	}
	r.RemainingVolumes = uint64(left.volumes)
	for _, to := range slices.SortedFunc(maps.Keys(left.bytes), compareForms) {
		r.RemainingBytes += uint64(left.bytes[to])
		why := s.conversionObstacle(to)
		if why == "" && !s.hosts.roomy.Fits(s.hosts.shape(to)) {
			why = tooFew("that needs room on %s, and %d have it; delete files, release backups or add space",
				s.hosts.shape(to), &s.hosts.roomy)
		}
		if why != "" {
			r.Blockers = append(r.Blockers, fmt.Sprintf("records of tier %d wait to be stored as %s: %s",
				to.tier, cmp.Or(to.scheme.Label(), "replicas"), why))
		}
	}
	return r
}

func compareForms(a, b form) int {
	return cmp.Or(cmp.Compare(a.tier, b.tier), cmp.Compare(a.scheme, b.scheme))
}
