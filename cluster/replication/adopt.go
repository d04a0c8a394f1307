package replication

import "tiercel/messages"

// Adoptable reports whether a copy that a worker has reported should join or rejoin its sealed volume. It must be from
// before a recovery, or (lost) from a part of the log that is lost, so that the volume's row does not know it as it is.
// If the volume has a verified copy, it is not needed. row and member may be nil.
func Adoptable(
	cluster *messages.ClusterRow, row *messages.VolumeRow, member *messages.VolumeMember,
	r *messages.VolumeReport, lost bool,
) bool {
	if row == nil || row.State == messages.VolumeState_OPEN || r.ReplicaGen == 0 ||
		r.ReplicaGen >= cluster.GetAdoptBelow() && !lost || r.Damage != "" {
		return false
	}
	for _, m := range row.Members {
		if m.Verified && !m.Damaged {
			return false
		}
	}
	switch {
	case member == nil:
		return r.End > 0
	case member.ReplicaGen >= cluster.GetAdoptBelow():
		// else this worker is making a new copy already
		return lost && member.Damaged && member.ReplicaGen != r.ReplicaGen
	case member.ReplicaGen != r.ReplicaGen:
		return true
	}
	return r.Generation > row.Generation && len(row.Members) == 1
}
