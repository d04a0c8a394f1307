package fsck

import (
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

// noteBehind counts the disk's copy of a volume if it is catching up.
func (c *diskCheck) noteBehind(row *messages.VolumeRow) {
	id := model.VolumeID(row.Id)
	state, exists := c.states[id]
	missing := payload(fullEnd(row)) - payload(state.End)
	if missing <= 0 || !catchesUp(row, c.disk.DiskID, state) {
		return
	}
	if exists {
		// A damaged record also ends the intact ones, so the copy would only seem to be behind.
		if err := c.disk.Volumes.CheckTail(id); err != nil {
			c.add(Problem{Kind: KindRecord, Volume: id, Message: message(err)})
			return
		}
	}
	c.behind[id] = true
	c.report.BehindVolumes++
	c.report.BehindBytes += missing
}

// catchesUp reports whether a copy that ends before its volume does is in a normal state: it has everything that its
// node has confirmed, and other members have confirmed the rest. state is the zero value if there is no file.
func catchesUp(row *messages.VolumeRow, disk string, state volume.State) bool {
	own := row.MemberOn(disk)
	receiving := state.Partial && !own.Verified // a new copy, or the successor of a lost one
	// The original members create their files before the first write. So a missing file is normal only for a member
	// that was added later, which has a Job or a Cause, or in a volume without content.
	opened := state.End > 0 || own.Job != 0 || own.Cause != "" || row.CommittedEnd <= volume.DataStart
	// Damaged and Absent are the catalog's marks for a copy that was found damaged, or missing after a recovery. A copy
	// that is shorter than what it has confirmed has lost data, and is not merely behind.
	intact := opened && !own.Damaged && !own.Absent && max(state.End, volume.DataStart) >= confirmedEnd(row, own)
	// A source is another member from which this copy can get the rest. There must be enough of them to read the
	// volume.
	source := func(m *messages.VolumeMember) bool {
		// Fenced means that the seal has measured the copy, and FencedEnd is the result. That overrides what
		// confirmedEnd infers from the member's role, unless the copy was completed and verified since.
		if m.Fenced && !m.Verified && m.FencedEnd < min(row.CommittedEnd, fullEnd(row)) {
			return false // the seal has found it short
		}
		return m != own && !m.Damaged && !m.Absent && confirmedEnd(row, m) >= min(row.CommittedEnd, fullEnd(row))
	}
	return state.Damage == "" && (receiving || intact) && row.Tolerates(source) >= 0
}

// confirmedEnd returns how much of a volume a member has had on disk, according to the catalog.
func confirmedEnd(row *messages.VolumeRow, m *messages.VolumeMember) uint64 {
	if m.Verified && row.State != messages.VolumeState_OPEN {
		return fullEnd(row)
	}
	end := m.FencedEnd
	// A write waits for the primary. In tier 1 and in coded volumes it waits for all original members. So these have
	// had everything that is committed. That does not follow for a volume whose row comes from a recovery.
	original := m.Job == 0 && m.Cause == "" && !row.Recovered
	awaited := m == row.Members[0] || model.Tier(row.Tier) == model.TierCritical || row.Scheme().Coded()
	if original && awaited {
		end = max(end, row.CommittedEnd)
	}
	return min(end, fullEnd(row))
}

// fullEnd returns where a complete copy of a volume ends.
func fullEnd(row *messages.VolumeRow) uint64 {
	end := row.CommittedEnd
	if row.State != messages.VolumeState_OPEN {
		end = max(end, row.SealedEnd)
	}
	for _, lost := range row.Lost {
		// Only a lost range at the end shortens the volume. One in the middle leaves the later records in place.
		if lost.To >= end {
			end = min(end, lost.From) // logged as gone, and reported with its files
		}
	}
	return end
}
