package volumes_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
)

// A repair reads from the disks that share volumes with the lost one, so these must be many.
func TestPlan_DisksChangeTheirPartnersAndStayEvenlyLoaded(t *testing.T) {
	const fullBytes, generations = 100_000, 6
	for _, tc := range []struct{ hosts, disks, entries, partners int }{{3, 8, 3, 10}, {3, 8, 1, 6}, {6, 3, 6, 10}} {
		c, rng := newHosts(tc.hosts, tc.disks), rand.New(rand.NewPCG(1, 2))
		pool := volumes.Pool{Class: volumes.Class{Tier: model.TierCritical}, Large: true}
		c.load(volumes.Concurrent, tc.entries)
		c.entries = map[volumes.Class][]string{pool.Class: c.entries[pool.Class]}
		c.demand, c.ends = map[volumes.Pool]volumes.Demand{pool: c.demand[pool]}, make(map[uint64]uint64)
		pairs, written, steps := make(map[[2]string]bool), 0, 0
		for range generations * tc.entries * tc.disks {
			c.converge(t)
			open, held := c.usableOf(true)
			for c.full = 0; c.full == 0; steps++ {
				for _, u := range open { // a disk writes 300 bytes in a step, and its volumes share them
					busiest := slices.MaxFunc(u.Replicas, func(a, b string) int { return held[a] - held[b] })
					bytes := rng.IntN(601) / held[busiest]
					written += bytes * len(u.Replicas)
					c.ends[u.Volume] += uint64(bytes)
					if c.ends[u.Volume] >= fullBytes {
						c.full = u.Volume
					}
				}
			}
			for _, u := range open {
				for i, disk := range u.Replicas {
					other := u.Replicas[(i+1)%len(u.Replicas)]
					pairs[[2]string{disk, other}], pairs[[2]string{other, disk}] = true, true
				}
			}
		}
		partners, used := len(pairs)/len(c.workers), float64(written)/float64(300*steps*len(c.workers))
		t.Logf("%+v: %d partners, %.2f of the bandwidth", tc, partners, used)
		assert.GreaterOrEqual(t, partners, tc.partners, "%+v", tc)
		assert.Greater(t, used, 0.9, "%+v", tc)
	}
}
