package replication_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// coded makes a volume 2+2. The first four members have the fragments 0 to 3, and further ones fragment 3.
func coded(r *messages.VolumeRow) {
	r.Erasure = uint32(model.SchemeOf(2, 2))
	for i, m := range r.Members {
		m.Fragment = uint32(min(i, 3))
	}
}

func TestPlan_KeepsEachFragmentOnItsOwnHost(t *testing.T) {
	planned := func(w *replication.Disk) { w.Maintenance = true }
	workers := []replication.Disk{
		worker("a", on("h")), worker("a2", on("h")), worker("b"), worker("c"), worker("d"), worker("old", drained),
		worker("m", in(unreachable), planned), worker("n", in(unreachable), planned),
		worker("x", in(decommissioned)), worker("y", in(decommissioned)), worker("z", in(decommissioned)),
	}
	jobs := []*messages.JobRow{
		running(1, evacuation, "x"), running(2, drain, "old"), running(3, repair, "m"), running(4, repair, "a"),
		{Id: 5, Kind: messages.JobKind_ADAPT, Tier: 2, State: messages.JobState_RUNNING},
	}
	for members, want := range map[string]string{
		"a b c d":     "[]",
		"a b c x":     "[add 1 d for EVACUATION x]",
		"a b c x d?":  "[settle 1 d]",
		"a b c x d":   "[check 1 d for EVACUATION x]", // that b was just read says nothing about this fragment
		"a d c old b": "[remove 1 old for DRAIN old]",
		"a b c":       "[add 1 d for ADAPT tier 2]",
		"a b c a2":    "[add 1 d for ADAPT tier 2]",
		"a d c a2 b":  "[remove 1 a2 for ADAPT tier 2]",
		"a x y z":     "[]",
		"a! b! c y":   "[settle 1 a anew for REPAIR a]",
		"a! b y z":    "[]",
		"a b c m":     "[]",
		"a b m n":     "[add 1 c for REPAIR m]",
		"a b m n c?":  "[settle 1 c]",
	} {
		i := input(workers, volume(1, members, coded))
		i.Jobs = jobs
		sound("b")(&i)
		assert.Equal(t, want, fmt.Sprint(say(planWithoutStable(i).Steps)), members)
	}
}

func TestPlan_ReportsWhatCodedVolumesLack(t *testing.T) {
	i := input([]replication.Disk{worker("a"), worker("b"), worker("c"), worker("x", in(decommissioned))},
		volume(1, "a b c x", coded), volume(2, "x y z a b", coded), volume(3, "a", coded))
	i.Jobs = []*messages.JobRow{running(1, evacuation, "x")}
	out := planWithoutStable(i)
	assert.Empty(t, out.Steps)
	assert.Contains(t, fmt.Sprint(out.Jobs), "2+2 needs 4 separate hosts, and 3 can hold fragments")
	assert.Equal(t, replication.TierDebt{Sealed: 3, Degraded: 3, DebtBytes: 7 * gib, Stranded: 1, Lost: 1},
		out.Tiers[1])
}

func TestPlan_CodedVolumesConvergeAndLoseNoFragment(t *testing.T) {
	for seed := range uint64(100) {
		w := newWorld(t, seed)
		for n := range 4 {
			w.workers = append(w.workers, worker(fmt.Sprint("x", n)))
		}
		w.rows = w.rows[:min(len(w.rows), 4)]
		for _, row := range w.rows {
			row.Members = nil
			for _, n := range w.r.Perm(len(w.workers))[:4] {
				row.Members = append(row.Members,
					&member{Disk: w.workers[n].ID, Verified: true, ReplicaGen: w.next()})
			}
			coded(row)
		}
		w.jobs = append(w.jobs, running(w.next(), rebalance, ""))
		for range 40 {
			w.happen()
			w.round(false)
		}
		w.calm()
		for i := range w.workers {
			in(healthy)(&w.workers[i])
			w.workers[i].Draining = i == 0
		}
		w.settles(t)
		for _, row := range w.rows {
			hosts := map[string]bool{}
			for _, m := range row.Members {
				hosts[host(w.worker(m.Disk))] = true
			}
			require.Equal(t, []int{4, 4, 4}, []int{len(row.Members), len(hosts), row.Distinct((*member).Whole)},
				"seed %d: %v\n%+v", seed, row, w.planned)
			require.False(t, slices.Contains(row.Nodes(), "w0"), "seed %d: it was drained", seed)
		}
	}
}

func TestDryRun_CountsTheReplicasOfContentThatCannotStayCoded(t *testing.T) {
	for spare, fits := range map[[3]int64]bool{{gib, gib, gib}: true, {1, gib, gib}: false, {9 * gib, 1, 1}: false} {
		i := input(workers(worker("a"), worker("b"), worker("c"), worker("d")), volume(1, "a b c d", coded, tierOf(1)))
		for n, bytes := range spare {
			i.Disks[n].Spare = bytes
		}
		_, bytes, _ := replication.DryRun(ranked(i), keyOf(drain, "d"))
		assert.EqualValues(t, 2*gib, bytes)
		warnings := replication.DrainWarnings(i, keyOf(drain, "d"))
		assert.Contains(t, warnings[0], "6.0 GiB of disk instead of 4.0 GiB")
		assert.Equal(t, fits, len(warnings) == 1, spare)

		i.Disks = append(i.Disks, worker("e", in(unreachable)))
		assert.Empty(t, replication.DrainWarnings(i, keyOf(drain, "d")))
	}
}

// A disk has one file for each volume, so a new member replaces the fragment that the disk has brought back.
func TestPlan_ADrainOverwritesNoFragmentOfAnUnreadableVolume(t *testing.T) {
	unswept := func(d *replication.Disk) { d.Unswept = true }
	withCopy := func(d *replication.Disk) { d.Unlisted = map[uint64]bool{1: true} }
	for name, c := range map[string]struct {
		members string
		target  replication.Disk
		want    string
	}{
		"the target has no copy":      {"old x y z", worker("new"), "[add 1 new for DRAIN old]"},
		"the target has not reported": {"old x y z", worker("new", unswept), "[]"},
		"the target has a copy":       {"old x y z", worker("new", withCopy), "[]"},
		"the volume can be read":      {"old a b c", worker("new", withCopy), "[add 1 new for DRAIN old]"},
	} {
		i := input([]replication.Disk{
			worker("a"), worker("b"), worker("c"), c.target, worker("old", drained),
			worker("x", in(decommissioned)), worker("y", in(decommissioned)), worker("z", in(decommissioned)),
		}, volume(1, c.members, coded))
		if c.members != "old a b c" {
			i.Disks = i.Disks[3:]
		}
		i.Jobs = []*messages.JobRow{running(1, drain, "old")}
		assert.Equal(t, c.want, fmt.Sprint(say(planWithoutStable(i).Steps)), name)
	}
}
