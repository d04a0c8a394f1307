package durability

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func randomDisks(random *rand.Rand) (disks []Location) {
	for host, dcs, racks := 0, 1+random.IntN(3), 1+random.IntN(4); len(disks) < 10; host++ {
		at := Location{DC: fmt.Sprint(random.IntN(dcs)), Rack: fmt.Sprint(random.IntN(racks)), Host: fmt.Sprint(host)}
		for range 1 + random.IntN(4)/3 {
			at.Disk = fmt.Sprint(len(disks))
			disks = append(disks, at)
		}
	}
	return disks
}

func subset(all []Location, mask uint) (some []Location) {
	for i, at := range all {
		if mask>>i&1 == 1 {
			some = append(some, at)
		}
	}
	return some
}

func TestOf_AgreesWithTryingEveryLoss(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		members, need := randomDisks(random)[:1+random.IntN(7)], 1+random.IntN(4)
		want := Survival{99, 99, 99, 99}
		for l := range levels {
			for mask := range uint(1) << len(members) {
				lost := subset(members, mask) // each stands for its domain
				left := slices.DeleteFunc(slices.Clone(members), func(m Location) bool {
					return slices.ContainsFunc(lost, func(at Location) bool { return at.Shares(l, &m) })
				})
				if len(left) < need {
					want[l] = min(want[l], len(lost)-1)
				}
			}
		}
		require.Equal(t, want, Of(need, members), "%d of %v", need, members)
	}
}

func TestBest_IsAsGoodAsAnyPlacement(t *testing.T) {
	shapes := []Shape{{2, 1, 1}, {5, 1, 1}, Quorum(5), {6, 4, 1}, {6, 3, 1}, {6, 2, 1}, {8, 4, 1}, {6, 4, 2}, {7, 4, 3}}
	for seed := range uint64(150) {
		disks := randomDisks(rand.New(rand.NewPCG(seed, 0)))
		var topology Topology
		for _, at := range disks {
			topology.Add(at)
		}
		for _, s := range shapes {
			best := Unavailable
			for mask := range uint(1) << len(disks) {
				if bits.OnesCount(mask) != s.Members {
					continue
				}
				members := subset(disks, mask)
				if slices.Max(domainSizes(Host, members, nil)) <= s.PerHost && Of(s.Need, members).Compare(best) > 0 {
					best = Of(s.Need, members)
				}
			}
			require.Equal(t, best != Unavailable, topology.Fits(s))
			if topology.Fits(s) {
				require.Equal(t, best, topology.Best(s).Survives, "%v on %v", s, disks)
			}
		}
	}
}

func TestOfVolume_CountsEachFragmentOnceAtItsBestPlace(t *testing.T) {
	row := &messages.VolumeRow{Erasure: uint32(model.SchemeOf(2, 1))}
	for i, disk := range []string{"a1", "a2", "b1", "c1"} {
		row.Members = append(row.Members, &messages.VolumeMember{Disk: disk, Fragment: uint32(i % 3), Verified: true})
	}
	byName := func(disk string) (Location, bool) { return Location{Rack: disk[:1], Host: disk, Disk: disk}, true }
	assert.Equal(t, Survival{1, 1, 1, 0}, OfVolume(row, byName))
	row.Members[3].Verified, row.Members[3].Job = false, 7
	assert.Equal(t, Survival{1, 1, 0, 0}, OfVolume(row, byName), "an unfinished copy does not count")
}

func TestOfLog_NeedsAMajorityOfEachSetOfVoters(t *testing.T) {
	nodes, rows := []string{"a1", "b1", "c1", "a2"}, []*messages.WorkerRow(nil)
	for i, node := range nodes {
		rows = append(rows, &messages.WorkerRow{RaftId: uint64(i + 1), Rack: node[:1]})
	}
	assert.Equal(t, Survival{1, 1, 1, 0}, OfLog([][]uint64{{1, 2, 3}}, nodes, rows, nil))
	assert.Equal(t, Survival{}, OfLog([][]uint64{{1, 2, 3}}, nodes, rows, []string{"b1"}))
	assert.Equal(t, Survival{1, 1, 0, 0}, OfLog([][]uint64{{1, 2, 4}, {1, 2, 3}}, nodes, rows, nil))
}

func TestOwed_AHostIsNotGivenUpForADatacenter(t *testing.T) {
	var disks Topology
	for host, dc := range "aabbbbbbc" {
		for disk := range 2 {
			disks.Add(Location{DC: string(dc), Host: fmt.Sprint(host), Disk: fmt.Sprint(host, disk)})
		}
	}
	assert.Equal(t, Survival{3, 3, 0, 0}, disks.Owed(Survival{3, 3, 0, 0}, Shape{Members: 7, Need: 4, PerHost: 2}))
}
