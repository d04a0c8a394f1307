package storage

import (
	"slices"

	"tiercel/cluster/archive"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// After a recovery, volumes hold records that are newer than the catalog. The rules of this file track which bytes
// those are, until repair has scanned them and stored each record under /lost+found (docs/design.md "Recovery").

const (
	maxVolumeGaps  = 64      // in one volume; the oldest is forgotten first
	minRecordBytes = 56      // a smaller gap holds no record
	LateCommitMs   = 600_000 // how long after its seal a volume may still get commits
)

// noteCommitted records that a commit refers to a record. Records that it has overtaken become a gap.
// Commits arrive out of order, so a gap may hold records whose commits a recovery loses. Its scan then reads the gaps.
func (c *State) noteCommitted(row *messages.VolumeRow, r Record) {
	switch {
	// It gets no gaps: what the catalog does not know of a recovered volume is tracked in Unscanned.
	case row.Recovered:
	case r.Offset >= row.CommittedEnd+minRecordBytes:
		row.Gaps = append(row.Gaps, &messages.VolumeRange{From: row.CommittedEnd, Below: r.Offset})
	case r.Offset < row.CommittedEnd:
		row.Gaps = withoutRange(row.Gaps, r.Offset, r.Offset+r.Bytes)
	}
	row.Gaps = row.Gaps[max(0, len(row.Gaps)-maxVolumeGaps):]
	row.CommittedEnd = max(row.CommittedEnd, r.Offset+r.Bytes)
}

// withoutRange removes a range from ascending ranges. It drops remainders that are too small for a record.
func withoutRange(ranges []*messages.VolumeRange, from, below uint64) (out []*messages.VolumeRange) {
	for _, r := range ranges {
		if r.Below <= from || r.From >= below {
			out = append(out, r)
			continue
		}
		if r.From+minRecordBytes <= from {
			out = append(out, &messages.VolumeRange{From: r.From, Below: from})
		}
		if below+minRecordBytes <= r.Below {
			out = append(out, &messages.VolumeRange{From: below, Below: r.Below})
		}
	}
	return out
}

// AddUnscanned adds a range to those that the scan must read.
func AddUnscanned(row *messages.VolumeRow, from, below uint64) {
	if below < from+minRecordBytes {
		return
	}
	rest := withoutRange(row.Unscanned, from, below)
	at := slices.IndexFunc(rest, func(r *messages.VolumeRange) bool { return r.From > from })
	if at < 0 {
		at = len(rest)
	}
	row.Unscanned = slices.Insert(rest, at, &messages.VolumeRange{From: from, Below: below})
}

// AwaitReports marks a volume that may have records beyond the recovered state. It is not compacted until each member
// has reported its length.
func AwaitReports(row *messages.VolumeRow) {
	row.Recovered = true
	for _, m := range row.Members {
		m.Unreported = true
	}
}

// rememberScanned keeps how far a volume was scanned when its row is removed. A worker that joins later may have a
// longer copy, of which only the rest is new.
func (c *State) rememberScanned(row *messages.VolumeRow) {
	if row.Recovered {
		kept := &messages.VolumeRow{SealedEnd: row.SealedEnd, Unscanned: row.Unscanned}
		c.SetRow(table.IDKey(table.PrefixRecovered, row.Id), kept)
	}
}

// AdoptVolume records what a worker has reported of a volume from before a recovery. The volume ends where its longest
// copy ends. That is safe because all copies have the same bytes at the same offsets. For a coded volume, see
// noteLength.
func (c *State) AdoptVolume(e core.Entry, adopt *messages.AdoptVolume) *messages.CommandResult {
	if field := c.badAdoption(adopt); field != "" {
		return refusal.BadField(field)
	}
	// A replica generation of 0 reports that the disk has no copy.
	ref := adopt.Copies[0]
	v := c.VolumeByID[adopt.Volume]
	if refused := c.checkDisk(ref.Disk); refused != nil {
		return refused
	}
	if v == nil {
		if v = c.volumeOfCopy(e, adopt); v == nil {
			// Without Created, the result tells repair that the volume stays without a row, and that the copy can be
			// dropped.
			return &messages.CommandResult{Id: adopt.Volume}
		}
	}
	row := v.Row
	m := row.MemberOn(ref.Disk)
	adopted := &messages.VolumeMember{Disk: ref.Disk, ReplicaGen: ref.ReplicaGen, Fragment: adopt.Fragment}
	// Compaction may have retired the volume before this copy returned. The scan cannot wait until it is dropped: a
	// backup may pin it, or its live records may be only in this copy.
	unretires := row.State == messages.VolumeState_RETIRING && c.Since(model.Version02) &&
		archive.Extends(row, adopt.Generation, adopt.End)
	switch {
	case !row.Recovered || (row.State != messages.VolumeState_SEALED && !unretires):
		return refuseState(row)
	case ref.ReplicaGen != 0 && adopt.Erasure != row.Erasure:
		return refusal.BadField("erasure")
	case row.Scheme().Coded() && !PredatesRecovery(c.ClusterRow, m.GetReplicaGen()): // the row is newer than the report
		return refusal.New("members_changed", "volume", refusal.Decimal(row.Id))
	case m == nil && (ref.ReplicaGen == 0 || len(row.Members) >= 2*core.MaxReplicas):
		return refusal.BadField("copies")
	case m == nil:
		row.Members = append(c.withoutPredecessor(row.Members, ref.ReplicaGen), adopted)
	// The member reports on itself. In the default case the disk has another copy, which replaces the member.
	case ref.ReplicaGen == 0 || ref.ReplicaGen == m.ReplicaGen:
		m.Unreported = false
		m.Absent = ref.ReplicaGen == 0
	default:
		row.Members[slices.Index(row.Members, m)] = adopted
	}
	if unretires {
		Unretire(row)
	}
	if row.Scheme().Coded() {
		noteLength(row, row.MemberOn(ref.Disk), adopt.End)
	} else if archive.Extends(row, adopt.Generation, adopt.End) {
		AddUnscanned(row, row.SealedEnd, adopt.End)
		row.Generation = adopt.Generation
		row.SealedEnd = max(row.SealedEnd, adopt.End)
		row.Digest = nil
		unverifyResized(row)
	}
	c.VolumeChanged(v)
	c.skipPast(row.Id, ref.ReplicaGen)
	return &messages.CommandResult{Id: row.Id, Created: true}
}

// badAdoption returns the first field that is not valid, or "".
func (c *State) badAdoption(adopt *messages.AdoptVolume) string {
	switch {
	case !MayAdoptVolume(c.ClusterRow, adopt.GetVolume()):
		return "volume"
	case len(adopt.Copies) != 1 || !PredatesRecovery(c.ClusterRow, adopt.Copies[0].GetReplicaGen()):
		return "copies"
	// Both numbers are 0 if the disk has no copy, and neither is otherwise.
	case adopt.Copies[0].GetReplicaGen() == 0 != (adopt.Generation == 0):
		return "generation"
	case adopt.Generation != 0 && !core.ValidTier(adopt.Tier):
		return "tier"
	case !model.Fragment{Scheme: model.Scheme(adopt.Erasure), Index: int(adopt.Fragment)}.Valid():
		return "fragment"
	case adopt.End > core.MaxVolumeBytes:
		return "end"
	case !core.ValidText(adopt.Cause, core.MaxDecisionBytes):
		return "cause"
	}
	return ""
}

// volumeOfCopy adds the row of a volume that was created after the recovered state, or that was dropped before this
// copy was reported. It returns nil if the copy has nothing to scan.
func (c *State) volumeOfCopy(e core.Entry, adopt *messages.AdoptVolume) *Volume {
	row := &messages.VolumeRow{}
	key := table.IDKey(table.PrefixRecovered, adopt.Volume)
	dropped := c.Get(key, row)
	_, _, unscanned := row.NextUnscanned()
	// The disk has no copy, or the recovered catalog has dropped this volume knowing all its records, or an earlier
	// scan has read as far as this copy reaches.
	if adopt.Generation == 0 || (!dropped && !MayBeData(c.ClusterRow, adopt.Volume)) ||
		(adopt.End <= row.SealedEnd && !unscanned) {
		return nil
	}
	row.Id = adopt.Volume
	row.Tier = adopt.Tier
	row.Generation = adopt.Generation
	row.State = messages.VolumeState_SEALED
	row.Erasure = adopt.Erasure
	row.Recovered = true
	row.Decision = adopt.Cause
	row.CreatedAt = e.Index
	row.SealedUnixMs = e.Cmd.ProposedUnixMs
	if !license.Replicates(c.ClusterRow, model.Tier(adopt.Tier)) {
		row.LicensedCopies = 1
	}
	v := &Volume{Row: row}
	c.AddVolume(v)
	return v
}

// MarkScanned records that the records of a range are under /lost+found.
func (c *State) MarkScanned(mark *messages.MarkScanned) *messages.CommandResult {
	v := c.VolumeByID[mark.GetVolume()]
	switch {
	case v == nil:
		return refusal.New("no_volume", "volume", refusal.Decimal(mark.GetVolume()))
	case mark.From >= mark.Below || mark.Below > v.Row.SealedEnd:
		return refusal.BadField("below")
	}
	v.Row.Unscanned = withoutRange(v.Row.Unscanned, mark.From, mark.Below)
	c.VolumeChanged(v)
	return volumeResult(v.Row)
}

// Unscanned reports whether the scan must still read the record at an offset.
func Unscanned(row *messages.VolumeRow, offset uint64) bool {
	return slices.ContainsFunc(row.GetUnscanned(),
		func(r *messages.VolumeRange) bool { return r.From <= offset && offset < min(r.Below, row.SealedEnd) })
}

// WasKnown reports whether a record is in a volume that the recovered catalog had, and the scan has no work left there.
func (c *State) WasKnown(x *messages.Extent) bool {
	if MayBeData(c.ClusterRow, x.Volume) {
		return false
	}
	row := &messages.VolumeRow{}
	if v := c.VolumeByID[x.Volume]; v != nil {
		row = v.Row
	} else {
		row.Recovered = c.Get(table.IDKey(table.PrefixRecovered, x.Volume), row)
	}
	if !row.Recovered {
		return true
	}
	// The scan may have passed over unreadable records of a copy that was ever damaged.
	mayHaveSkipped := func(m *messages.VolumeMember) bool { return m.DamagedAt != 0 && !m.Absent }
	return x.Offset < row.SealedEnd && !Unscanned(row, x.Offset) && !slices.ContainsFunc(row.Members, mayHaveSkipped)
}

// WasScanned reports whether the scan of the newest recovery has read a record, which may be nil, from an intact volume
// that the catalog did not know. It has then stored the record, or found that the catalog has its content.
func (c *State) WasScanned(x *messages.Extent) bool {
	v := c.VolumeByID[x.GetVolume()]
	// Each recovery adds the range of the volume ids that its catalog did not know, so the last is that of the newest.
	unknown := c.ClusterRow.SetAside
	if v == nil || len(unknown) == 0 || x.Volume < unknown[len(unknown)-1].From {
		return false
	}
	row := v.Row
	return row.Recovered && x.Offset < row.SealedEnd && !Unscanned(row, x.Offset) && len(row.Lost) == 0 &&
		row.Tolerates((*messages.VolumeMember).GetVerified) >= 0 &&
		!slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool { return m.DamagedAt != 0 })
}
