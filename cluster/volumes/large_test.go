package volumes_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
)

// routed returns the members of the volumes that take the large writes of an entry node.
func (c *cluster) routed(entry string) (sets []string) {
	usable, _ := c.plan()
	for _, u := range usable {
		for _, r := range u.Routes {
			if r.Entry == entry {
				sets = append(sets, strings.Join(u.Replicas, " "))
			}
		}
	}
	return sets
}

func TestPlan_LargeWritesGoToTheNearestOfTheBestWorkers(t *testing.T) {
	for _, tc := range []struct {
		name    string
		workers []string
		shares  string // the worker on the host of the entry node a
		want    []string
	}{
		{"the entry node", []string{"a hdd 95%", "b hdd", "c hdd"}, "", []string{"a"}},
		{"another type of disk suits the tier", []string{"a ssd", "b hdd", "c hdd"}, "", []string{"b", "c"}},
		{"others have much more space", []string{"a hdd 60%", "b hdd", "c hdd"}, "", []string{"b", "c"}},
		{"its host", []string{"a ssd", "b hdd", "c hdd"}, "c", []string{"c"}},
		{"its datacenter", []string{"a ssd 100% x", "b hdd 100% y", "c hdd 100% x"}, "", []string{"c"}},
	} {
		c := newCluster(tc.workers...)
		if tc.shares != "" {
			c.change("a", func(w *volumes.Disk) { w.Host = "shared" })
			c.change(tc.shares, func(w *volumes.Disk) { w.Host = "shared" })
		}
		c.entries[volumes.Class{Tier: model.TierRebuildable}] = []string{"a"}
		c.converge(t)
		assert.Equal(t, tc.want, c.routed("a"), tc.name)
	}
}

func TestPlan_EqualWorkersFollowEquallyManyVolumesForLargeWrites(t *testing.T) {
	for seed := range uint64(30) {
		rng, c, n := rand.New(rand.NewPCG(seed, 1)), newCluster(), 3+int(seed%6)
		for i := range n {
			c.join(fmt.Sprintf("n%d ssd %d%%", i, 95+rng.IntN(5)))
			c.workers[i].IOLoad = rng.Float64()
		}
		follows := make(map[string]int)
		for _, i := range rng.Perm(n) {
			entry := c.workers[i].ID
			class := volumes.Class{Tier: model.TierCritical}
			c.entries[class] = append(c.entries[class], entry)
			c.converge(t)
			members := strings.Fields(c.routed(entry)[0])
			require.Equal(t, entry, members[0])
			follows[members[1]]++
			follows[members[2]]++
		}
		for node, count := range follows {
			assert.Equal(t, 2, count, "seed %d, %s", seed, node)
		}
	}
}

func TestPlan_AFullVolumeTakesLargeWritesUntilItsSuccessorDoes(t *testing.T) {
	c := newCluster("a ssd", "b ssd", "c ssd", "d ssd", "e ssd")
	c.converge(t)
	c.entries[volumes.Class{Tier: model.TierCritical}], c.full = []string{"a"}, c.next
	c.opening = map[uint64]bool{c.full + 1: true}
	c.converge(t)
	assert.Equal(t, []string{"a b c"}, c.routed("a"))
	assert.Empty(t, c.causes)
	c.opening = nil
	c.converge(t)
	assert.Equal(t, []string{"a d e"}, c.routed("a"), "the next workers have their turn")
	assert.Equal(t, []string{"it is full"}, c.causes[model.TierCritical])
}

func TestPlan_ALateReportCostsNoCopy(t *testing.T) {
	c := newCluster("a ssd", "b ssd", "c ssd")
	c.converge(t)
	c.entries[volumes.Class{Tier: model.TierCritical}], c.full = []string{"a"}, 1
	c.change("c", func(w *volumes.Disk) { w.Reached = false })
	c.converge(t)
	assert.Equal(t, []string{"b a c"}, c.routed("a"))
	c.change("c", func(w *volumes.Disk) { w.Suspect = "a write failed" })
	c.converge(t)
	assert.Equal(t, []string{"a b"}, c.routed("a"))
}
