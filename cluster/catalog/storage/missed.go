package storage

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A takeover or a recovery skips a RecoveryGap of volume ids and replica generations, which covers all that the lost
// entries of the same generation have used. But its catalog may also have missed another takeover or recovery, which
// has skipped the same gap. No larger gap helps, because both follow the same rule. The numbers of that missed
// generation then lie between those of this log, or above them. The random skips of the masters keep the two apart
// (generations.go), so a number that this log has not given identifies a copy of the missed generation. Such a copy is
// adopted and scanned like any other from before the recovery.

// maxAhead is how far the numbers of a missed generation may be above the counters. It keeps a damaged copy from
// exhausting them.
const maxAhead = 256 * RecoveryGap

// mayHaveMissedGeneration reports whether the rules of this file apply. AdoptBelow is positive only after a recovery or
// a takeover; the replica generations below it date from before that.
func mayHaveMissedGeneration(cluster *messages.ClusterRow) bool {
	return cluster.GetAdoptBelow() > 0 && cluster.GetClusterVersion() >= model.Version02
}

// PredatesRecovery reports whether a replica generation was given before the newest recovery or takeover, or by a
// generation that it has missed. Such a copy may have records that the catalog does not know.
func PredatesRecovery(cluster *messages.ClusterRow, replicaGen uint64) bool {
	return replicaGen < cluster.GetAdoptBelow() || ofMissedGeneration(cluster, replicaGen)
}

func ofMissedGeneration(cluster *messages.ClusterRow, replicaGen uint64) bool {
	return mayHaveMissedGeneration(cluster) && !IssuedGeneration(cluster, replicaGen) &&
		replicaGen < cluster.NextReplicaGen+maxAhead
}

// MayAdoptVolume reports whether AdoptVolume accepts a volume id.
func MayAdoptVolume(cluster *messages.ClusterRow, volume uint64) bool {
	return volume < cluster.GetNextVolume() ||
		(mayHaveMissedGeneration(cluster) && volume < cluster.NextVolume+maxAhead)
}

// SkipVolumeIDs skips the volume ids below next, and remembers them if a missed generation may have used them.
func SkipVolumeIDs(row *messages.ClusterRow, next uint64) {
	if next <= row.NextVolume {
		return
	}
	if mayHaveMissedGeneration(row) {
		row.SkippedVolumes = append(row.SkippedVolumes, &messages.VolumeRange{From: row.NextVolume, Below: next})
		// Merged ranges would include ids of dropped volumes, whose deleted files could then return. So the oldest
		// range is forgotten, and a volume that is found there later is quarantined.
		row.SkippedVolumes = row.SkippedVolumes[max(0, len(row.SkippedVolumes)-maxNeverGiven):]
	}
	row.NextVolume = next
}

// skipPast raises the counters above the numbers of an adopted copy. It skips a whole gap, because the disks that are
// yet to return have the numbers that follow. If this log gave those again, their copies would seem to be its own.
func (c *State) skipPast(volume, replicaGen uint64) {
	if volume >= c.ClusterRow.NextVolume {
		cluster := c.NextCluster()
		SkipVolumeIDs(cluster, volume+RecoveryGap)
		c.SetCluster(cluster)
	}
	if replicaGen >= c.ClusterRow.NextReplicaGen {
		cluster := c.NextCluster()
		SkipReplicaGens(cluster, replicaGen+RecoveryGap)
		c.SetCluster(cluster)
	}
}
