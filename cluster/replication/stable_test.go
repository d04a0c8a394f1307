package replication_test

import (
	"fmt"
	"slices"

	"tiercel/cluster/replication"
	"tiercel/messages"
)

// planWithoutStable plans as the master does, without the stable volumes. It panics if they would change the plan.
func planWithoutStable(all replication.Input) replication.Output {
	stable := replication.NewStabilityRule(&messages.ClusterRow{
		Tiers: all.Tiers, ReplicationFactor: uint32(all.ReplicationFactor),
	})
	var ids []string
	var disks []*messages.WorkerRow
	for _, w := range all.Disks {
		own := &messages.DiskRow{Id: w.ID}
		if w.DiskFailed {
			own.State = messages.DiskState_DISK_FAILED
		}
		row := &messages.WorkerRow{State: w.State, Draining: w.Draining, Host: w.Host, Rack: w.Rack, Dc: w.DC}
		ids, disks = append(ids, w.ID), append(disks, row.ForDisk(own))
	}
	stable.UpdateDisks(ids, disks)
	due := all
	due.Rows = slices.DeleteFunc(slices.Clone(all.Rows), stable.IsStable)
	for _, row := range all.Rows {
		if stable.IsStable(row) {
			stable.Count(row, 1)
		}
	}
	due.StableByTier, due.StableOn = stable.ByTier, func(node string) []*messages.VolumeRow {
		return slices.DeleteFunc(slices.Clone(all.Rows), func(row *messages.VolumeRow) bool {
			return row.MemberOn(node) == nil || !stable.IsStable(row)
		})
	}
	got := replication.Plan(ranked(due))
	if want := replication.Plan(ranked(all)); fmt.Sprint(got) != fmt.Sprint(want) {
		panic(fmt.Sprintf("the stable volumes change the plan:\n%v\n%v", got, want))
	}
	return got
}
