package storage

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// RecoveryGap is by how much a recovery raises every counter, log indexes included. The lost part of the cluster's
// history has given numbers above those in the recovered state, but not that many.
const RecoveryGap = 1 << 40

// Unverify marks all copies of a volume as not verified. They may have changed since the recovered state, so the
// workers must report them again.
func (c *State) Unverify(v *Volume) {
	for _, m := range v.Row.Members {
		m.Verified = false
		// With a job, an unverified member would be mistaken for an unfinished copy.
		m.Job = 0
		if v.Row.Scheme().Coded() {
			// The end of a coded volume is computed from these lengths, so they must come from new reports
			// (noteLength).
			m.Fenced = false
			m.FencedEnd = 0
		}
	}
	c.VolumeChanged(v)
}

// MayBeData reports whether a volume without a row may have content that is newer than the recovered state.
func MayBeData(cluster *messages.ClusterRow, volume uint64) bool {
	contains := func(r *messages.VolumeRange) bool { return r.From <= volume && volume < r.Below }
	return volume >= cluster.GetNextVolume() || slices.ContainsFunc(cluster.GetSetAside(), contains) ||
		slices.ContainsFunc(cluster.GetSkippedVolumes(), contains)
}

// AdoptCopy makes a copy a member of its volume. The row does not list the copy because it was made before a recovery
// or in a part of the log that is lost, or because it has stopped being a member.
func (c *State) AdoptCopy(adopt *messages.AdoptCopy) *messages.CommandResult {
	v, refused := c.volumeAt(adopt.GetVolume(), adopt.GetGeneration())
	if refused != nil {
		return refused
	}
	row := v.Row
	// The numbers below AdoptBelow date from before the newest recovery or takeover. If this log has given the number
	// since then, the copy is a member that it has removed.
	wasMember := adopt.ReplicaGen >= c.ClusterRow.AdoptBelow && IssuedGeneration(c.ClusterRow, adopt.ReplicaGen)
	missed := ofMissedGeneration(c.ClusterRow, adopt.ReplicaGen)
	switch {
	case row.State == messages.VolumeState_OPEN:
		return refuseState(row)
	case !hasFragment(row, adopt.Fragment):
		return refusal.BadField("fragment")
	// Cluster version 30 never takes back a removed member. A number far above the counter cannot come from lost
	// entries, and adopting it would use up the counter.
	case adopt.ReplicaGen == 0,
		wasMember && !c.Since(model.Version02),
		adopt.ReplicaGen > c.ClusterRow.NextReplicaGen+RecoveryGap && !missed:
		return refusal.New("copy_too_new", "node", adopt.Disk, "volume", refusal.Decimal(row.Id),
			"replica_gen", refusal.Decimal(adopt.ReplicaGen))
	}
	if refused := c.checkDisk(adopt.Disk); refused != nil {
		return refused
	}
	if wasMember {
		return c.adoptAgain(v, adopt)
	}
	adopted := &messages.VolumeMember{Disk: adopt.Disk, ReplicaGen: adopt.ReplicaGen, Fragment: adopt.Fragment}
	i := slices.IndexFunc(row.Members, func(m *messages.VolumeMember) bool { return m.Disk == adopt.Disk })
	switch {
	// The copy is a member already. Only a sole member can still give the row its newer volume generation.
	case i >= 0 && row.Members[i].ReplicaGen == adopt.ReplicaGen &&
		(adopt.CopyGeneration <= row.Generation || len(row.Members) > 1):
		return volumeResult(row)
	// The disk's member was added after the recovery. It gives way only if it is damaged, and the copy does not date
	// from before the recovery either.
	case i >= 0 && row.Members[i].ReplicaGen >= c.ClusterRow.AdoptBelow &&
		(!row.Members[i].Damaged || adopt.ReplicaGen < c.ClusterRow.AdoptBelow):
		return refusal.New("members_changed", "volume", refusal.Decimal(row.Id)) // the row is newer than this copy
	case i >= 0:
		row.Members[i] = adopted
	case len(row.Members) >= 2*core.MaxReplicas:
		return refusal.BadField("node")
	default:
		row.Members = append(c.withoutPredecessor(row.Members, adopt.ReplicaGen), adopted)
	}
	if adopt.CopyGeneration > row.Generation && len(row.Members) == 1 {
		row.Generation = adopt.CopyGeneration
	}
	c.VolumeChanged(v)
	// The log must never give the adopted number to another copy. missed.go explains the larger skip.
	if missed {
		c.skipPast(row.Id, adopt.ReplicaGen)
	} else if adopt.ReplicaGen >= c.ClusterRow.NextReplicaGen {
		cluster := c.NextCluster()
		SkipReplicaGens(cluster, adopt.ReplicaGen+1)
		c.SetCluster(cluster)
	}
	return volumeResult(row)
}

// adoptAgain adopts a copy that was a member before, on this disk or on the disk that it was adopted from. The copy
// gets a new replica generation, because an order to delete the old one may still be in flight.
func (c *State) adoptAgain(v *Volume, adopt *messages.AdoptCopy) *messages.CommandResult {
	row := v.Row
	others := c.withoutPredecessor(row.Members, adopt.ReplicaGen)
	// A superseded master may have reopened a volume that only it held. Committed bytes stay in place when it does.
	reopened := adopt.CopyGeneration > row.Generation
	switch {
	// The row can take the newer volume generation only if no other member has the older one.
	case row.MemberOn(adopt.Disk) != nil, reopened && len(others) > 0:
		return refusal.New("members_changed", "volume", refusal.Decimal(row.Id))
	case len(others) >= 2*core.MaxReplicas:
		return refusal.BadField("node")
	}
	cluster := c.NextCluster()
	row.Members = append(others,
		&messages.VolumeMember{Disk: adopt.Disk, ReplicaGen: cluster.NextReplicaGen, Fragment: adopt.Fragment})
	row.Generation = max(row.Generation, adopt.CopyGeneration)
	cluster.NextReplicaGen++
	c.SetCluster(cluster)
	c.VolumeChanged(v)
	return volumeResult(row)
}

// withoutPredecessor returns the members without the one that is the same file as an adopted copy: that of a superseded
// worker, under the former id of its disk.
func (c *State) withoutPredecessor(members []*messages.VolumeMember, replicaGen uint64) []*messages.VolumeMember {
	return slices.DeleteFunc(slices.Clone(members), func(m *messages.VolumeMember) bool {
		return c.Since(model.Version02) && m.ReplicaGen == replicaGen && c.hasLeft(m)
	})
}
