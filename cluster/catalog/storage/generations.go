package storage

import (
	"tiercel/messages"
)

// MaxSkip limits how many numbers a new master skips.
const MaxSkip = 1 << 32

// maxNeverGiven limits ClusterRow.never_given.
const maxNeverGiven = 256

// Voters whose disks were restored from an older state may elect a master that lacks a part of the log. Workers still
// have the volumes and copies that were made in that part. So that no number is given twice, every master but the first
// skips a random count of volume ids and replica generations.

// SkipReplicaGens skips the replica generations below next.
func SkipReplicaGens(row *messages.ClusterRow, next uint64) {
	if next <= row.NextReplicaGen {
		return
	}
	if n := len(row.NeverGiven); n > 0 && row.NeverGiven[n-1].Below == row.NextReplicaGen {
		row.NeverGiven[n-1].Below = next
	} else {
		row.NeverGiven = append(row.NeverGiven, &messages.VolumeRange{From: row.NextReplicaGen, Below: next})
	}
	if len(row.NeverGiven) > maxNeverGiven {
		// Merge the two oldest ranges. The numbers between them then count as never given, so copies with them are
		// kept.
		row.NeverGiven[1].From = row.NeverGiven[0].From
		row.NeverGiven = row.NeverGiven[1:]
	}
	row.NextReplicaGen = next
}

// IssuedGeneration reports whether this log has given a replica generation to a copy. If not, the copy was made in a
// part of the log that is lost, and the rows do not know it.
func IssuedGeneration(cluster *messages.ClusterRow, replicaGen uint64) bool {
	if replicaGen >= cluster.GetNextReplicaGen() {
		return false
	}
	for _, r := range cluster.GetNeverGiven() {
		if r.From <= replicaGen && replicaGen < r.Below {
			return false
		}
	}
	return true
}
