package replication_test

import (
	"testing"

	"tiercel/cluster/replication"
)

// Two volumes need a copy in addition to the one on b. The first copy goes to c, which is then busy.
func TestPlan_WaitsForABusyWorkerRatherThanUseAWorsePlace(t *testing.T) {
	place := func(dc, rack, disk string) func(*replication.Disk) {
		return func(w *replication.Disk) { w.DC, w.Rack, w.DiskType = dc, rack, disk }
	}
	choice := func(name string, c, d func(*replication.Disk), more ...string) story {
		return story{
			name: name, rows: rows(volume(1, "a b"), volume(2, "a b")), jobs: jobsOf(running(90, repair, "a")),
			workers: workers(worker("a", in(unreachable)), worker("b", place("east", "r1", "ssd")), worker("c", c),
				worker("d", d)),
			change: func(i *replication.Input) { i.PerDisk = 1 },
			steps:  append([]string{"add 1 c for REPAIR a"}, more...), views: []string{"REPAIR a"},
		}
	}
	runStories(t, []story{
		choice("same rack", place("east", "r2", "ssd"), place("east", "r1", "ssd")),
		choice("same datacenter", place("west", "r2", "ssd"), place("east", "r2", "ssd")),
		choice("worse disk", place("east", "r2", "ssd"), place("east", "r3", "hdd")),
		choice("an equal place is used", place("east", "r2", "ssd"), place("east", "r3", "ssd"),
			"add 2 d for REPAIR a"),
	})
}
