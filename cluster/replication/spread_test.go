package replication_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// inRacks returns a cluster with one volume of tier 1. The disk "a1.2" is on the host a1 in the rack a.
func inRacks(scheme model.Scheme, members, spare string) replication.Input {
	row := volume(1, members, tierOf(1))
	row.Erasure = uint32(scheme)
	for i, m := range row.Members {
		m.Fragment = uint32(i % scheme.Fragments())
	}
	i := input(nil, row)
	for _, id := range slices.Sorted(strings.FieldsSeq(members + " " + spare)) {
		i.Disks = append(i.Disks, worker(id, at(id[:1]), on(id[:2])))
	}
	return i
}

// survives returns what the volume of inRacks survives.
func survives(i replication.Input) durability.Survival {
	return durability.OfVolume(i.Rows[0], func(id string) (durability.Location, bool) {
		d := i.Disks[slices.IndexFunc(i.Disks, func(d replication.Disk) bool { return d.ID == id })]
		return d.Location(), d.State == healthy
	})
}

// converge applies plans until one has no steps. It returns that plan, and the number of copies that were made. No step
// may lower what the volume survives, unless it had surplus copies from the start.
func converge(t *testing.T, i replication.Input) (out replication.Output, copies int) {
	row, least := i.Rows[0], survives(i)
	members := max(3, row.Scheme().Fragments())
	if len(row.Members) > members {
		least = durability.Unavailable
	}
	sound()(&i)
	for round := range uint64(60) {
		out = planWithoutStable(i)
		busy := len(out.Steps) > 0
		for _, v := range out.Jobs {
			if v.ID == 0 {
				j := running(uint64(len(i.Jobs)+1), v.Key.Kind, v.Key.Subject)
				j.Tier, i.Jobs, busy = v.Key.Tier, append(i.Jobs, j), true
			}
		}
		if !busy {
			return out, copies
		}
		for _, s := range out.Steps {
			switch s.Kind {
			case replication.AddReplica:
				copies++
				row.Members = append(row.Members,
					&member{Disk: s.Disk, Job: s.JobID, Fragment: s.Fragment, ReplicaGen: 100 + round})
			case replication.RemoveReplica:
				row.Members = slices.DeleteFunc(row.Members, func(m *member) bool { return m.Disk == s.Disk })
			default:
				row.MemberOn(s.Disk).Verified, i.JustVerified[replication.Copy{Volume: 1, Disk: s.Disk}] = true, true
			}
			require.True(t, survives(i).Keeps(least), "%v lowers %v to %v", s, least, survives(i))
			if len(row.Members) == members {
				least = survives(i)
			}
		}
	}
	require.Fail(t, "it does not converge", "%v\n%v", row, out.Steps)
	return out, copies
}

var (
	fourTwo       = model.SchemeOf(4, 2)
	twoPerHost, _ = fourTwo.WithPerHost(2)
)

func TestSpread_ReachesTheBestWithTheFewestCopies(t *testing.T) {
	for name, c := range map[string]struct {
		scheme         model.Scheme
		members, spare string
		copies         int
		want           string
	}{
		"3/2/1":                  {fourTwo, "b1 c1 a1 a2 a3 b2", "b3 c2 c3", 1, "[2 2 1 0]"},
		"4/1/1":                  {fourTwo, "b1 c1 a1 a2 a3 a4", "a5 b2 b3 c2 c3", 2, "[2 2 1 0]"},
		"two racks gain nothing": {fourTwo, "a1 a2 a3 a4 a5 b1", "b2 b3", 0, "[2 2 0 0]"},
		"replicas":               {0, "a1 a2 a3", "a4 b1 b2 c1", 2, "[2 2 2 0]"},
		"a surplus replica":      {0, "a1 b1 b2 c1", "", 0, "[2 2 2 0]"},
		"a surplus fragment":     {fourTwo, "a1 a2 b1 b2 c1 c2 c3", "", 0, "[2 2 1 0]"},
		"two for each host":      {twoPerHost, "a1 a1.2 a2 a2.2 a3 a3.2", "a1.3 a4", 0, "[2 1 0 0]"},
		"a missing fragment":     {twoPerHost, "a1 a1.2 a2 a2.2 a3", "a1.3 a2.3 a3.3", 1, "[2 1 0 0]"},
		"three on a host":        {twoPerHost, "a1 a1.2 a1.3 a2 a2.2 a3", "a2.3 a3.3", 1, "[2 1 0 0]"},
		"three new hosts":        {twoPerHost, "a1 a1.2 a2 a2.2 a3 a3.2", "a4 a4.2 a5 a6", 3, "[2 2 0 0]"},
	} {
		t.Run(name, func(t *testing.T) {
			i := inRacks(c.scheme, c.members, c.spare)
			out, copies := converge(t, i)
			assert.Equal(t, c.want, fmt.Sprint(survives(i)))
			assert.Equal(t, c.copies, copies)
			assert.Equal(t, replication.TierDebt{Sealed: 1}, out.Tiers[0])
			assert.Empty(t, out.Jobs)
		})
	}
}

func TestSpread_EndsWithoutAStepDownInRandomTopologies(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(itoa(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			scheme := []model.Scheme{0, fourTwo, model.SchemeOf(3, 3), twoPerHost}[seed%4]
			var disks []string
			for host := range 6 + r.IntN(4) {
				id := fmt.Sprintf("%c%d", 'a'+r.IntN(5), host)
				disks = append(disks, []string{id, id + ".2"}[:1+r.IntN(scheme.PerHost())]...)
			}
			n, dcs := max(3, scheme.Fragments()), byte(1+r.IntN(3))
			i := inRacks(scheme, strings.Join(disks[:n], " "), strings.Join(disks[n:], " "))
			for d := range i.Disks {
				i.Disks[d].DC = fmt.Sprint(i.Disks[d].Rack[0] % dcs)
				free(uint64(300+r.IntN(600)) * gib)(&i.Disks[d])
			}
			out, _ := converge(t, i)
			assert.Len(t, i.Rows[0].Members, n)
			assert.Zero(t, out.Tiers[0].Narrow, "%v in %d: %s", disks, dcs, out.Tiers[0].NarrowReason)
			assert.Empty(t, out.Jobs)
		})
	}
}

func TestSpread_ALostHostDoesNotCrowdTheOthers(t *testing.T) {
	i := inRacks(twoPerHost, "a1 a1.2 a2 a2.2 a3 a3.2", "a2.3 a3.3")
	in(decommissioned)(&i.Disks[0])
	in(decommissioned)(&i.Disks[1])
	out, copies := converge(t, i)
	assert.Zero(t, copies)
	assert.Contains(t, fmt.Sprint(out.Jobs), "needs 3 separate hosts, and 2 can hold fragments")
}

func TestSpread_WarnsIfSpaceIsMissingAndWaitsForTheBrake(t *testing.T) {
	for _, full := range []func(*replication.Disk){free(0), func(d *replication.Disk) { d.ClientBytes = 500 * gib }} {
		i := inRacks(fourTwo, "a1 a2 a3 b1 b2 c1", "b3 c2")
		full(&i.Disks[7])
		out, copies := converge(t, i)
		assert.Zero(t, copies)
		assert.Empty(t, out.Jobs, "the job would never end")
		assert.Equal(t, 1, out.Tiers[0].Narrow)
		assert.Regexp(t, "0 instead of 1 racks.*c2.*too full", out.Tiers[0].NarrowReason)
	}
	i := inRacks(0, "a1 a2 a3", "b1")
	braked(&i)
	_, copies := converge(t, i)
	assert.Zero(t, copies)
}

func TestSpread_SkipsDeadVolumesAndRespectsACancelledJob(t *testing.T) {
	i := inRacks(0, "a1 a2 a3", "b1")
	i.Rows[0].LiveBytes, i.Rows[0].EmptiedAt = 0, 6
	assert.Zero(t, planWithoutStable(i).Tiers[0].Narrow)
	i.Pins = []*messages.BackupPin{{Id: 5}}
	assert.Equal(t, []string{"ADAPT tier 1"}, sayJobs(planWithoutStable(i).Jobs), "a backup needs it")
	i.Jobs = jobsOf(&messages.JobRow{Id: 9, Kind: adapt, Tier: 1, State: messages.JobState_CANCELLED})
	out := planWithoutStable(i)
	assert.Empty(t, out.Jobs)
	assert.Contains(t, out.Tiers[0].NarrowReason, "cancelled")
}

func TestStabilityRule_ANewRackWakesTheVolumesOnOtherDisks(t *testing.T) {
	rest, row := replication.NewStabilityRule(&messages.ClusterRow{ReplicationFactor: 2}), volume(1, "a1 a2")
	learn := func(nodes ...string) []string {
		var rows []*messages.WorkerRow
		for _, node := range nodes {
			rows = append(rows, &messages.WorkerRow{State: healthy, Rack: node[:1]})
		}
		return rest.UpdateDisks(messages.DisksOf(nodes, rows))
	}
	learn("a1", "a2")
	assert.True(t, rest.IsStable(row))
	assert.Equal(t, []string{"a3"}, learn("a1", "a2", "a3"), "a host in the same rack changes no goal")
	assert.Contains(t, learn("a1", "a2", "a3", "b1"), "a1")
	assert.False(t, rest.IsStable(row))
}
