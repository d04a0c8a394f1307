package storage

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// A record of a coded volume exists only if k members have it. These rules move the end of a sealed coded volume when
// members are lost or found.

// FencedEnd returns the greatest length that the fenced members of k fragments reach, or 0 if they are too few.
func FencedEnd(row *messages.VolumeRow) (end uint64) {
	for _, m := range row.Members {
		reaches := func(o *messages.VolumeMember) bool { return o.Fenced && o.FencedEnd >= m.FencedEnd }
		if m.Fenced && m.FencedEnd > end && row.Tolerates(reaches) >= 0 {
			end = m.FencedEnd
		}
	}
	return end
}

// ShorterEnd returns where a coded volume should end if a short member cannot be completed. The last records before a
// seal may be on only k members, and the loss of one would prevent all repair. They were never acknowledged. ok is
// false if nothing can or need be cut.
func ShorterEnd(
	row *messages.VolumeRow, short *messages.VolumeMember, online func(disk string) bool,
) (end uint64, ok bool) {
	source := func(m *messages.VolumeMember) bool { return m.Whole() && online(m.Disk) }
	// Only a member that the seal has left short is a reason to cut, and only while too few whole members are online to
	// complete it.
	if short.Verified || short.Damaged || short.Job != 0 || row.Tolerates(source) >= 0 {
		return 0, false
	}
	// Cut to the length of the short member, which is then complete, but never below the last commit.
	end = short.FencedEnd
	if row.Recovered { // it may have acknowledged records beyond its committed end
		if end = FencedEnd(row); end == 0 {
			return 0, false
		}
	}
	end = max(end, row.CommittedEnd)
	return end, end < row.SealedEnd
}

// cutTail applies TruncateVolume to a coded volume. It loses no committed record.
func (c *State) cutTail(v *Volume, cut *messages.TruncateVolume) *messages.CommandResult {
	m := v.Row.MemberOn(cut.Disk)
	if m == nil || m.ReplicaGen != cut.ReplicaGen {
		return refusal.New("no_member", "volume", refusal.Decimal(v.Row.Id), "node", cut.Disk)
	}
	if end, ok := ShorterEnd(v.Row, m, c.present); !ok || end != cut.End {
		return refusal.New("members_changed", "volume", refusal.Decimal(v.Row.Id))
	}
	moveEnd(v.Row, cut.End)
	c.VolumeChanged(v)
	return volumeResult(v.Row)
}

// moveEnd changes the end of a coded volume, after which all members must be verified again.
func moveEnd(row *messages.VolumeRow, end uint64) {
	row.SealedEnd = end
	row.Digest = nil
	for _, m := range row.Members {
		// With a job, an unverified member would be mistaken for an unfinished copy.
		if m.Verified {
			m.Verified = false
			m.Job = 0
		}
	}
}

// noteLength records the length that a member of a coded volume has reported after a recovery.
//
// A member with records beyond the volume's end stays unreported, because members that join later may complete them.
// That keeps it from being removed or compacted. A second report with a shorter length ends the wait.
func noteLength(row *messages.VolumeRow, m *messages.VolumeMember, length uint64) {
	m.Fenced = true
	m.FencedEnd = max(m.FencedEnd, length)
	if m.Absent {
		m.Fenced = false
		m.FencedEnd = 0
	}
	// FencedEnd keeps the greatest reported length, so the two differ only after such a second report.
	m.Unreported = m.Fenced && length == m.FencedEnd
	if end := FencedEnd(row); end > row.SealedEnd {
		AddUnscanned(row, row.SealedEnd, end)
		moveEnd(row, end)
	}
	for _, m := range row.Members {
		// No record fits into what this member has beyond the end, so there is nothing to wait for.
		if m.Fenced && m.FencedEnd < row.SealedEnd+minRecordBytes {
			m.Unreported = false
		}
	}
}

// keepFragments leaves a coded volume with the given members. With fewer than k fragments, all its content is lost.
// Otherwise an open volume does not change until it is sealed.
func (c *State) keepFragments(e core.Entry, v *Volume, stay []*messages.VolumeMember) {
	row := v.Row
	remains := func(m *messages.VolumeMember) bool { return replication.Filled(m) && slices.Contains(stay, m) }
	lost := row.Tolerates(remains) < 0
	if row.State == messages.VolumeState_OPEN {
		if !lost {
			return
		}
		row.State = messages.VolumeState_SEALED
		row.SealedUnixMs = e.Cmd.ProposedUnixMs
		moveEnd(row, row.CommittedEnd)
	}
	// A volume that has lost its content already gets no second record when a further member leaves.
	if lost && row.LiveBytes > 0 && len(row.Lost) == 0 {
		c.lose(e, row, 0, "")
	}
	row.Members = stay
	c.VolumeChanged(v)
}

// keepsFragments is enoughCopies for a coded volume: another verified member must have the fragment of each removed
// one. An unfinished member may also go if it could be rebuilt.
func keepsFragments(row *messages.VolumeRow, verified, removed []*messages.VolumeMember) bool {
	readable := row.Tolerates(func(m *messages.VolumeMember) bool { return slices.Contains(verified, m) }) >= 0
	for _, m := range removed {
		replaced := slices.ContainsFunc(verified,
			func(o *messages.VolumeMember) bool { return o.Fragment == m.Fragment })
		if !replaced && (replication.Filled(m) || !readable) {
			return false
		}
	}
	return true
}

// validFragments reports whether a change names a fragment for each member that it adds to a coded volume.
func validFragments(row *messages.VolumeRow, change *messages.ChangeMembers) bool {
	if !row.Scheme().Coded() {
		return len(change.AddFragments) == 0
	}
	return len(change.AddFragments) == len(change.Add) &&
		!slices.ContainsFunc(change.AddFragments, func(f uint32) bool { return !hasFragment(row, f) })
}

func hasFragment(row *messages.VolumeRow, fragment uint32) bool {
	return fragment < uint32(row.Scheme().Fragments())
}
