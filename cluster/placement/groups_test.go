package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
)

// inRacks returns hosts with four disks each, which have joined three racks in turn.
func inRacks(hosts int) (disks []placement.Disk) {
	for i := range 4 * hosts {
		disks = append(disks, worker(fmt.Sprintf("h%d.%d", i/4, i), func(d *placement.Disk) {
			d.Host, d.Rack, d.Joined, d.Path = fmt.Sprint(i/4), fmt.Sprint(i/4%3), uint64(i/4), fmt.Sprint("/", i%4)
		}))
	}
	return disks
}

func grouped(disks []placement.Disk) []placement.Disk {
	placement.AssignGroups(len(disks), func(i int) *placement.Disk { return &disks[i] })
	return disks
}

func TestAssignGroups_GrowthOnlySplitsGroupsAndAReplacementChangesNone(t *testing.T) {
	before, more, twice := grouped(inRacks(12)), grouped(inRacks(17)), grouped(inRacks(24))
	replaced := append(inRacks(12), inRacks(12)[5])
	replaced[48].ID = "h1.new"
	assert.Equal(t, before[5].Group, grouped(replaced)[48].Group)
	for i, d := range before {
		assert.Equal(t, []placement.Group{d.Group, d.Group, d.Group},
			[]placement.Group{more[i].Group, twice[i].Group >> 1, replaced[i].Group}, d.ID)
	}
}

func TestPick_FragmentsStayInOneGroupAndSurviveARack(t *testing.T) {
	disks, random, used := grouped(inRacks(12)), rand.New(rand.NewPCG(1, 0)), map[placement.Group]bool{}
	for range 100 {
		for i := range disks {
			disks[i].Free = disks[i].Total / 100 * (20 + random.Uint64N(80))
		}
		goal := placement.GoalFor(model.SchemeOf(4, 2), durability.Host, disks)
		members, _ := pick(placement.Request{Tier: 1, Copies: 6, Goal: goal}, disks)
		groups, racks := map[placement.Group]bool{}, map[string]int{}
		for _, d := range disks {
			if slices.Contains(members, d.ID) {
				groups[d.Group], used[d.Group] = true, true
				racks[d.Rack]++
			}
		}
		require.Len(t, groups, 1)
		require.Equal(t, map[string]int{"0": 2, "1": 2, "2": 2}, racks)
	}
	assert.Len(t, used, 4)
}
