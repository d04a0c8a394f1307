package replication_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/replication"
	"tiercel/messages"
)

func missing(d *replication.Disk)      { in(unreachable)(d); d.Missing = true }
func replaced(d *replication.Disk)     { in(decommissioned)(d); d.Missing = true }
func drainedAlone(d *replication.Disk) { d.Draining, d.DrainedAlone = true, true }

// disksOf returns two disks for each node, and changes those whose id has a prefix.
func disksOf(nodes, prefix string, change ...func(*replication.Disk)) (disks []replication.Disk) {
	for _, node := range strings.Fields(nodes) {
		for _, id := range []string{node + ".1", node + ".2"} {
			d := worker(id)
			if strings.HasPrefix(id, prefix) {
				d = worker(id, change...)
			}
			d.Host = node
			disks = append(disks, d)
		}
	}
	return disks
}

func diskJob(k kind, disk string) []*messages.JobRow {
	j := running(90, k, disk)
	j.OneDisk = true
	return jobsOf(j)
}

func TestPlan_ReplacesACopyOnAnotherDiskOfItsHost(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*replication.Disk)
		job   kind
	}{
		"failed": {diskFailed, repair}, "missing": {missing, repair}, "replaced": {replaced, evacuation},
		"drained": {drainedAlone, drain},
	} {
		three, job, view := disksOf("a b c", "a.1", c.fault), diskJob(c.job, "a.1"), []string{c.job.String() + " a.1"}
		add := []string{"add 1 a.2 for " + view[0]}
		underBrake := story{name: name + ", with the brake", workers: three, jobs: job, views: view, steps: add,
			rows: rows(volume(1, "a.1 b.1 c.1", tierOf(1))), change: braked}
		if name == "missing" {
			underBrake.steps, underBrake.blocked = nil, "storm brake"
		}
		runStories(t, []story{
			underBrake,
			{name: name, workers: three, rows: underBrake.rows, jobs: job, views: view, steps: add},
			{name: name + ", a fragment", workers: disksOf("a b c d", "a.1", c.fault), jobs: job, views: view,
				rows: rows(volume(1, "a.1 b.1 c.1 d.1", coded)), steps: add},
			{name: name + ", then it leaves", workers: three, rows: rows(volume(1, "a.1 a.2 b.1 c.1", tierOf(1))),
				jobs: job, views: view, change: sound("a.2"), steps: []string{"remove 1 a.1 for " + view[0]}},
		})
	}
}

func TestPlan_TellsADiskFromItsWorker(t *testing.T) {
	both, only := rows(volume(1, "a.1 b.1"), volume(2, "a.2 b.1")), rows(volume(1, "a.1", tierOf(3)))
	runStories(t, []story{
		{name: "a worker has one repair", workers: disksOf("a b c", "a", in(unreachable)), rows: both,
			views: []string{"REPAIR a"}},
		{name: "and one drain", workers: disksOf("a b c", "a", drained), rows: both, views: []string{"DRAIN a"}},
		{name: "which waits for that of a disk", workers: disksOf("a b c", "a.1", drainedAlone), rows: only,
			jobs: jobsOf(running(90, drain, "a")), views: []string{"DRAIN a", "DRAIN a.1"}, blocked: "disk a.1"},
		{name: "unmounted disks keep their copies", workers: disksOf("a b", "a", missing), rows: both,
			change: sound("b.1")},
		{name: "a missing disk is no source", workers: disksOf("a b", "a.1", missing), rows: only},
		{name: "and its drain says so", workers: disksOf("a b", "a.1", missing, drainedAlone), rows: only,
			jobs: diskJob(drain, "a.1"), views: []string{"DRAIN a.1"}, blocked: "disks rm a.1 --force"},
		{name: "one node keeps one copy", workers: disksOf("a", ""), rows: rows(volume(1, "a.1"))},
		{name: "empties a failed disk", workers: disksOf("a", "a.1", diskFailed), rows: rows(volume(1, "a.1 a.2")),
			jobs: diskJob(repair, "a.1"), views: []string{"REPAIR a.1"}, change: sound("a.2"),
			steps: []string{"remove 1 a.1 for REPAIR a.1"}},
		{name: "drains a disk", workers: disksOf("a", "a.1", drainedAlone), rows: rows(volume(1, "a.1")),
			jobs: diskJob(drain, "a.1"), views: []string{"DRAIN a.1"}, steps: []string{"add 1 a.2 for DRAIN a.1"}},
		{name: "and evens out its disks", workers: disksOf("a", "a.1", free(100*gib)), rows: rows(volume(1, "a.1")),
			jobs: jobsOf(running(90, rebalance, "")), views: []string{"REBALANCE"},
			steps: []string{"add 1 a.2 for REBALANCE"}},
	})
	for key, want := range map[replication.JobKey]int{
		keyOf(drain, "a"): 2, {Kind: drain, Subject: "a.2", OneDisk: true}: 1,
	} {
		moves, _, _ := replication.DryRun(ranked(input(disksOf("a b c", ""), both...)), key)
		assert.Len(t, moves, want)
	}
}

func TestPlan_EvensOutTheDisksOfEachHostAndComesToRest(t *testing.T) {
	const size = 10 * gib
	given := input(disksOf("a b c", "", free(1000*gib)))
	given.Jobs, given.JustVerified = jobsOf(running(90, rebalance, "")), map[replication.Copy]bool{}
	disk := func(id string) *replication.Disk {
		return &given.Disks[slices.IndexFunc(given.Disks, func(d replication.Disk) bool { return d.ID == id })]
	}
	for id := range uint64(60) {
		given.Rows = append(given.Rows, volume(id, "a.1 b.1 c.1", tierOf(1), length(size)))
		for _, m := range given.Rows[id].Members {
			disk(m.Disk).Free -= size
		}
	}
	for round, moves := 0, uint64(0); len(replication.Plan(ranked(given)).Done) == 0; round++ {
		require.True(t, round < 20 && moves <= 90, "round %d, %d moves", round, moves)
		for _, s := range replication.Plan(ranked(given)).Steps {
			row := given.Rows[s.Volume]
			if s.Kind == replication.RemoveReplica {
				row.Members = slices.DeleteFunc(row.Members, func(m *member) bool { return m.Disk == s.Disk })
				disk(s.Disk).Free += size
				continue
			}
			moves++
			row.Members = append(row.Members, &member{Disk: s.Disk, Verified: true, Job: 90, ReplicaGen: 10 + moves})
			given.JustVerified[replication.Copy{Volume: s.Volume, Disk: s.Disk}] = true
			disk(s.Disk).Free -= size
		}
	}
	for _, d := range given.Disks {
		assert.InDelta(t, 700, d.Free/gib, 30, d.ID)
	}
}

// largeCluster returns 100 hosts with 24 disks, in three racks. Each volume has a copy in every rack. Those with a
// copy on a disk whose id has the prefix are not stable.
func largeCluster(volumes int, prefix string, change func(*replication.Disk)) replication.Input {
	random, resting := rand.New(rand.NewPCG(1, 2)), make(map[string][]*messages.VolumeRow)
	given := input(nil)
	for i := range 100 * 24 {
		host := fmt.Sprint("h", i/24)
		d := worker(fmt.Sprintf("%s.%02d", host, i%24), on(host), at(fmt.Sprint(i/24%3)),
			free((480+random.Uint64N(40))*gib))
		if strings.HasPrefix(d.ID, prefix) {
			change(&d)
		}
		given.Disks = append(given.Disks, d)
	}
	for id := range volumes {
		var members string
		for rack := range 3 {
			members += " " + given.Disks[(3*random.IntN(33)+rack)*24+random.IntN(24)].ID
		}
		row := volume(uint64(id+1), members, tierOf(1))
		if strings.Contains(members, prefix) {
			given.Rows = append(given.Rows, row)
			continue
		}
		for _, m := range row.Members {
			resting[m.Disk] = append(resting[m.Disk], row)
		}
	}
	given.StableOn = func(disk string) []*messages.VolumeRow { return resting[disk] }
	given.PerDisk, given.Total = replication.Limits(given.Disks)
	return ranked(given)
}

func TestPlan_SpreadsARepairOverALargeClusterAndKeepsItsRacks(t *testing.T) {
	given := largeCluster(10_000, "h0.", in(unreachable))
	given.Jobs = jobsOf(running(90, repair, "h0"))
	steps, received := replication.Plan(given).Steps, make(map[string]int)
	require.Len(t, steps, len(given.Rows))
	for _, s := range steps {
		received[s.Disk]++
	}
	for _, d := range given.Disks {
		assert.True(t, received[d.ID] == 0 || (received[d.ID] <= given.PerDisk && d.Rack == "0"), d.ID)
	}
}

func BenchmarkPlan_100HostsWith24Disks(b *testing.B) {
	balance := jobsOf(running(90, rebalance, ""))
	for _, c := range []struct {
		name, prefix string
		change       func(*replication.Disk)
		jobs         []*messages.JobRow
	}{
		{"failed disk", "h0.00", diskFailed, diskJob(repair, "h0.00")},
		{"lost host", "h0.", in(unreachable), jobsOf(running(90, repair, "h0"))},
		{"empty host", "h99.", free(1000 * gib), balance},
		{"no move helps", "h99.", func(d *replication.Disk) { free(1000 * gib)(d); d.DiskType = "hdd" }, balance},
	} {
		b.Run(c.name, func(b *testing.B) {
			given := largeCluster(400_000, c.prefix, c.change)
			given.Jobs = c.jobs
			for b.Loop() {
				b.ReportMetric(float64(len(replication.Plan(given).Steps)), "steps")
			}
		})
	}
}
