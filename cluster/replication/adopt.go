package replication

import "tiercel/messages"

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
