package volumes_test

import (
	"tiercel/cluster/placement"
	"tiercel/cluster/volumes"
)

// ranked adds the ranking that the placement actor would return.
func ranked(in volumes.Input) volumes.Input {
	var workers []placement.Disk
	for _, w := range in.Disks {
		workers = append(workers, w.Disk)
	}
	in.Ranking = placement.RankingOf(placement.Rank(workers, in.Tiers, placement.DefaultWeights()))
	return in
}
