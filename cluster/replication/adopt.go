package replication

import (
	"slices"

	"tiercel/messages"
)

// Adoptable reports whether a copy that a disk has reported should join or rejoin its sealed volume. It must be from
// before a recovery, or (lost) from a part of the log that is lost, so that the volume's row does not know it as it is.
// It is not needed if a verified member has the same bytes. A damaged fragment is, for its good blocks. row and member
// may be nil.
func Adoptable(
	cluster *messages.ClusterRow, row *messages.VolumeRow, member *messages.VolumeMember,
	r *messages.VolumeReport, lost bool,
) bool {
	if row == nil || row.State == messages.VolumeState_OPEN || r.ReplicaGen == 0 ||
		r.ReplicaGen >= cluster.GetAdoptBelow() && !lost || r.Erasure != row.Erasure ||
		r.Damage != "" && !row.Scheme().Coded() {
		return false
	}
	for _, m := range row.Members {
		if m.Whole() && m.Fragment == r.Fragment {
			return false
		}
	}
	switch {
	case member == nil:
		return r.End > 0
	case member.ReplicaGen >= cluster.GetAdoptBelow():
		// else this disk is making a new copy already
		return lost && member.Damaged && member.ReplicaGen != r.ReplicaGen
	case member.ReplicaGen != r.ReplicaGen:
		return true
	}
	return r.Generation > row.Generation && len(row.Members) == 1
}

// LostOn reports whether the end of a volume counts as lost because this disk, its only holder, came back without it.
// That may have been an outdated clone, so a longer copy on this disk must be neither trimmed nor deleted. row may be
// nil.
func LostOn(row *messages.VolumeRow, disk string) bool {
	return disk != "" && slices.ContainsFunc(row.GetLost(), func(l *messages.LostRange) bool { return l.Disk == disk })
}

// HasLostContent reports whether a copy that a disk has reported has bytes that count as lost. row may be nil.
func HasLostContent(row *messages.VolumeRow, disk string, r *messages.VolumeReport) bool {
	return LostOn(row, disk) && r.Generation == row.Generation && r.End > row.SealedEnd
}

// Outdated reports whether the only copy of a sealed volume is intact, but from a time before its last commit. It must
// not count as damaged: compaction would move its records, probably to the same clone, where the original lacks them.
func Outdated(row *messages.VolumeRow, r *messages.VolumeReport) bool {
	holder := SoleHolder(row)
	return holder != nil && !row.Scheme().Coded() && row.LiveBytes > 0 && r.Damage == "" &&
		r.ReplicaGen == holder.ReplicaGen && r.End < min(row.CommittedEnd, row.SealedEnd)
}
