package volumes_test

import (
	"tiercel/cluster/placement"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

// ranked adds the ranking that the placement actor would return, and counts the workers.
func ranked(in volumes.Input) volumes.Input {
	nodes := make(map[string]bool)
	var workers []placement.Disk
	for _, w := range in.Disks {
		workers = append(workers, w.Disk)
		if w.State < messages.WorkerState_DECOMMISSIONED {
			nodes[messages.NodeOf(w.ID)] = true
		}
	}
	in.Workers = max(in.Workers, len(nodes))
	in.Ranking = placement.RankingOf(placement.Rank(workers, in.Tiers, placement.DefaultWeights()))
	return in
}
