package replication_test

import (
	"fmt"
	"slices"

	"tiercel/cluster/replication"
	"tiercel/messages"
)

// planWithoutRest plans as the master does, without the volumes at rest. It panics if they would change the plan.
func planWithoutRest(all replication.Input) replication.Output {
	rest := replication.NewRest(&messages.ClusterRow{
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
	rest.Learn(ids, disks)
	due := all
	due.Rows = slices.DeleteFunc(slices.Clone(all.Rows), rest.AtRest)
	for _, row := range all.Rows {
		if rest.AtRest(row) {
			rest.Count(row, 1)
		}
	}
	due.AtRest, due.AtRestOn = rest.ByTier, func(node string) []*messages.VolumeRow {
		return slices.DeleteFunc(slices.Clone(all.Rows), func(row *messages.VolumeRow) bool {
			return row.MemberOn(node) == nil || !rest.AtRest(row)
		})
	}
	got := replication.Plan(ranked(due))
	if want := replication.Plan(ranked(all)); fmt.Sprint(got) != fmt.Sprint(want) {
		panic(fmt.Sprintf("the volumes at rest change the plan:\n%v\n%v", got, want))
	}
	return got
}
