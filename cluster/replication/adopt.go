package replication

import (
	"slices"

	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Adoptable reports whether a copy that a disk has reported should join or rejoin its sealed volume, because the
// catalog has forgotten it. Its replica generation must be from before a recovery (below AdoptBelow), or one that this
// log has not issued (lost), which shows that log entries were lost. member is the row's entry for the same disk. row
// and member may be nil.
//
// The copy is not needed if a verified member has the same bytes. A damaged replica is never adopted, but a damaged
// fragment is, for its good blocks.
func Adoptable(
	cluster *messages.ClusterRow, row *messages.VolumeRow, member *messages.VolumeMember,
	r *messages.VolumeReport, lost bool,
) bool {
	// A report without a replica generation comes from a copy whose files are broken. A copy that this log has issued
	// since the recovery cannot have been forgotten: if the row lacks it, it was removed on purpose.
	if row == nil || row.State == messages.VolumeState_OPEN || r.ReplicaGen == 0 ||
		(r.ReplicaGen >= cluster.GetAdoptBelow() && !lost) || r.Erasure != row.Erasure ||
		(r.Damage != "" && !row.Scheme().Coded()) {
		return false
	}
	for _, m := range row.Members {
		if m.Whole() && m.Fragment == r.Fragment {
			return false
		}
	}
	switch {
	case member == nil:
		// The row does not list this disk. An empty copy would add nothing.
		return r.End > 0
	case member.ReplicaGen >= cluster.GetAdoptBelow():
		// The member was added after the recovery, so this disk is making a new copy already. The exception is a member
		// that counts as damaged while its disk has another copy, from a lost log entry.
		return lost && member.Damaged && member.ReplicaGen != r.ReplicaGen
	// The row predates the recovery and lists another copy than the disk has. The reported one takes its place.
	case member.ReplicaGen != r.ReplicaGen:
		return true
	}
	// It is the copy that the row lists, but the catalog has missed a reopening. Only a sole member is reopened.
	return r.Generation > row.Generation && len(row.Members) == 1
}

// LostOn reports whether the end of a volume counts as lost because this disk, its only holder, came back without it.
// That may have been an outdated clone, so a longer copy on this disk must be neither trimmed nor deleted. row may be
// nil.
func LostOn(row *messages.VolumeRow, disk string) bool {
	return disk != "" && slices.ContainsFunc(row.GetLost(), func(l *messages.LostRange) bool { return l.Disk == disk })
}

// MayExtend reports whether a longer copy on a disk would undo the loss of a volume's end. row may be nil.
func MayExtend(cluster *messages.ClusterRow, row *messages.VolumeRow, disk string) bool {
	if LostOn(row, disk) {
		return true
	}
	// From cluster version 31 on, a disk that is no member may also supply the end. The disks of a node that a takeover
	// has superseded, for example, return under new ids.
	return cluster.GetClusterVersion() >= model.Version02 && lacksEnd(row) && row.MemberOn(disk) == nil
}

// lacksEnd reports whether a replicated volume was cut short because no member had its end. row may be nil.
func lacksEnd(row *messages.VolumeRow) bool {
	return len(row.GetLost()) > 0 && !row.Scheme().Coded() && row.SealedEnd < row.CommittedEnd
}

// HasLostContent reports whether a copy that a disk has reported has bytes that count as lost. row may be nil.
func HasLostContent(cluster *messages.ClusterRow, row *messages.VolumeRow, disk string, r *messages.VolumeReport) bool {
	return MayExtend(cluster, row, disk) && r.Generation == row.Generation && r.End > row.SealedEnd
}

// Outdated reports whether the only copy of a sealed volume is intact, but from a time before its last commit. It must
// not count as damaged: compaction would move its records, probably to the same clone, where the original lacks them.
func Outdated(row *messages.VolumeRow, r *messages.VolumeReport) bool {
	holder := SoleHolder(row)
	return holder != nil && !row.Scheme().Coded() && row.LiveBytes > 0 && r.Damage == "" &&
		r.ReplicaGen == holder.ReplicaGen && r.End < min(row.CommittedEnd, row.SealedEnd)
}

// Unmeasured reports whether the log does not know how long a member's copy is. The member took the volume's appends,
// since no job added it, but its length was not recorded at the seal (Fenced), and it has not been checked since.
func Unmeasured(m *messages.VolumeMember) bool {
	return m.Job == 0 && !m.Verified && !m.Damaged && !m.Fenced
}

// Verdict says what happens to a copy of a sealed volume that the volume's row does not list.
type Verdict uint8

// The verdicts.
const (
	Delete Verdict = iota // nothing depends on it
	Keep                  // it may be needed; a later sweep decides again
	Adopt                 // the volume cannot be read without it, or has no fragment to spare
)

// Reach says which disks count when an unlisted copy is judged.
type Reach struct {
	Works   func(disk string) bool // the log has no fault of it
	Reports func(disk string) bool // it has reported to this master
}

// JudgeUnlisted decides about a copy that was a member once. Its disk may have returned after its copies were replaced,
// or may have been adopted. The copy is deleted only if a working disk has the same bytes (invariant 27).
func JudgeUnlisted(
	cluster *messages.ClusterRow, row *messages.VolumeRow, r *messages.VolumeReport, reach Reach,
) Verdict {
	// A volume without live content is still in use while a backup may refer to it.
	inUse := row.LiveBytes > 0 || compaction.Pinned(cluster.GetPins(), row)
	whole := func(m *messages.VolumeMember) bool { return m.Whole() && reach.Works(m.Disk) }
	replaced := slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool {
		return m.Fragment == r.Fragment && whole(m) && reach.Reports(m.Disk)
	})
	// Nobody may have read the only whole replica for weeks. It proves itself when repair copies it, and repair reuses
	// this copy if it chooses its disk. Fragments are replaced only by rebuilding them.
	if !row.Scheme().Coded() && row.Tolerates(whole) < 1 {
		replaced = replaced && tier.WantedOf(row, cluster.GetTiers(), int(cluster.GetReplicationFactor())) < 2
	}
	// Even a whole member has only the bytes up to SealedEnd, so it does not replace a longer copy of a cut volume.
	hasLostEnd := lacksEnd(row) && r.End > row.SealedEnd
	// With only k whole fragments, one bad block that nobody has noticed makes every rebuild fail.
	hasFragment := func(m *messages.VolumeMember) bool { return m.Fragment == r.Fragment && whole(m) }
	needed := row.Tolerates(whole) < 0 ||
		(row.Scheme().Coded() && row.Tolerates(whole) == 0 && !slices.ContainsFunc(row.Members, hasFragment))
	switch {
	case !inUse, replaced && !hasLostEnd:
		return Delete
	// The volume can do without the copy, or the cluster version has no such adoption, or the copy does not fit.
	case !needed, cluster.GetClusterVersion() < model.Version02, !matches(row, r):
		return Keep
	}
	return Adopt
}

// matches reports whether a copy can have the committed bytes of its volume, as far as its generation shows.
func matches(row *messages.VolumeRow, r *messages.VolumeReport) bool {
	if r.ReplicaGen == 0 || r.Erasure != row.Erasure { // its files are broken
		return false
	}
	if r.Generation > row.Generation { // only a volume with one member is reopened
		isOther := func(m *messages.VolumeMember) bool { return m.ReplicaGen != r.ReplicaGen }
		return !slices.ContainsFunc(row.Members, isOther)
	}
	// A copy of the previous generation is still complete if nothing was appended after the reopening.
	missedReopening := r.Generation+1 == row.Generation && row.SealedEnd <= row.GenerationStart
	return r.Generation == row.Generation || missedReopening
}
