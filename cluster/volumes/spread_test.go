package volumes_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

// newHosts returns a cluster of equal nodes n000, n001 and so on, whose disks are 40 % full.
func newHosts(hosts, disks int) *cluster {
	c := newCluster()
	for i := range hosts * disks {
		c.join(fmt.Sprintf("n%03d.%02d hdd 60%%", i/disks, i%disks))
		c.workers[i].Host = messages.NodeOf(c.workers[i].ID)
	}
	return c
}

// load puts all replicated pools under a pressure, with large writes through the first nodes.
func (c *cluster) load(pressure volumes.Pressure, entries int) {
	d := volumes.Demand{Pressure: pressure, Volumes: 1000}
	for i := range entries {
		d.Entries = append(d.Entries, fmt.Sprintf("n%03d", i))
	}
	c.demand = make(map[volumes.Pool]volumes.Demand)
	for _, tier := range model.Tiers {
		class := volumes.Class{Tier: tier}
		c.entries[class] = d.Entries
		c.demand[volumes.Pool{Class: class}], c.demand[volumes.Pool{Class: class, Large: true}] = d, d
	}
}

// usableOf returns the volumes of tier 1 that are not in reserve, and how many of them each disk has.
func (c *cluster) usableOf(large bool) (of []volumes.Usable, held map[string]int) {
	usable, _ := c.plan()
	held = make(map[string]int)
	for _, u := range usable {
		if u.Tier == model.TierCritical && u.Large == large && !u.Reserve {
			of = append(of, u)
			for _, disk := range u.Replicas {
				held[disk]++
			}
		}
	}
	return of, held
}

func TestPlan_OpenVolumesGrowAndShrinkWithTheLoad(t *testing.T) {
	c := newHosts(3, 8)
	for _, step := range []struct {
		pressure     volumes.Pressure
		small, large int
	}{{volumes.Light, 3, 1}, {volumes.Steady, 24, 8}, {volumes.Concurrent, 24, 8}, {volumes.Light, 3, 1}} {
		c.load(step.pressure, 1)
		c.converge(t)
		for large, want := range map[bool]int{false: step.small, true: step.large} {
			usable, held := c.usableOf(large)
			assert.Len(t, usable, want, "%+v", step)
			for disk, n := range held {
				assert.True(t, step.pressure == volumes.Light || n == want/8, "%+v: %s has %d", step, disk, n)
			}
		}
	}
}

func TestPlan_LoadKeepsVolumesNextToABetterDisk(t *testing.T) {
	for _, tc := range []struct {
		joins    string
		pressure volumes.Pressure
		others   bool
	}{
		{"new hdd", volumes.Steady, false}, {"new hdd", volumes.Concurrent, true},
		{"new ssd", volumes.Concurrent, false}, {"new ssd", volumes.Backlogged, true},
	} {
		c := newHosts(8, 1)
		c.load(tc.pressure, 8)
		c.converge(t)
		c.join(tc.joins)
		c.converge(t)
		for _, large := range []bool{false, true} {
			usable, held := c.usableOf(large)
			assert.Positive(t, held["new"], "%+v", tc)
			assert.Equal(t, tc.others, len(usable)-held["new"] >= 8, "%+v", tc)
			for _, u := range usable {
				assert.Equal(t, slices.Contains(u.Replicas, "new"), u.Deficit == 0, "%+v: %v", tc, u.Replicas)
			}
		}
	}
}

func TestPlan_UnderLoadTheVolumesOfABetterDiskHaveDifferentFollowers(t *testing.T) {
	c := newHosts(6, 1)
	c.load(volumes.Concurrent, 1)
	c.converge(t)
	for i := range c.workers[1:] {
		c.workers[1+i].IOLoad = 1 // the first disk is idle for a moment
	}
	c.join("new hdd")
	c.converge(t)
	usable, _ := c.plan()
	followers := make(map[string]bool)
	for _, u := range usable {
		if u.Tier == model.TierImportant && !u.Large && u.Replicas[0] == "new" {
			followers[u.Replicas[1]] = true
		}
	}
	assert.Len(t, followers, 2)
}

func TestPlan_ComesToRestWithAllCopiesForAnyDisksAndLoad(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 2))
		hosts := 1 + rng.IntN(6)
		c := newHosts(hosts, 1+rng.IntN(4))
		for range 4 {
			for i := range c.workers {
				if d := &c.workers[i]; rng.IntN(3) == 0 {
					d.Free, d.DiskType = 20+rng.Uint64N(80), []string{"hdd", "ssd", "nvme"}[rng.IntN(1+int(seed%3))]
				}
			}
			c.load(volumes.Pressure(rng.IntN(4)), 1+rng.IntN(hosts))
			t.Run(fmt.Sprint(seed), c.converge)
			for _, row := range c.rows {
				nodes := make(map[string]bool)
				for _, m := range row.Members {
					nodes[messages.NodeOf(m.Disk)] = true
				}
				require.Len(t, nodes, min(hosts, 4-int(row.Tier)), "seed %d", seed)
				require.Len(t, row.Members, len(nodes), "seed %d", seed)
			}
		}
	}
}

func TestMeter_DerivesThePressureAndHoldsIt(t *testing.T) {
	const hold = time.Minute
	for name, tc := range map[string]struct {
		writers     int
		each, pause time.Duration
		internal    bool
		want        volumes.Pressure
	}{
		"now and then":  {1, 10 * time.Millisecond, 2 * time.Second, false, volumes.Light},
		"a slow writer": {1, time.Second, 0, false, volumes.Steady},
		"fast writers":  {4, 50 * time.Millisecond, 0, false, volumes.Concurrent},
		"a queue":       {4, time.Second, 0, false, volumes.Backlogged},
		"compaction":    {4, time.Second, 0, true, volumes.Light},
	} {
		m, now := volumes.Meter{}, time.Unix(1000, 0)
		for range 50 {
			for i := 0; i < tc.writers && !tc.internal; i++ {
				m.Begin(now, hold)
			}
			m.Add(tc.writers, now)
			m.Add(-tc.writers, now.Add(tc.each))
			now = now.Add(tc.each + tc.pause)
			m.Demand(now, hold)
		}
		assert.Equal(t, tc.want, m.Demand(now.Add(20*time.Second), hold).Pressure, name)
		assert.Equal(t, volumes.Light, m.Demand(now.Add(hold), hold).Pressure, name)
	}
}

// BenchmarkPlan ranks and plans for 100 hosts with 24 disks each, with all replicated pools under load.
func BenchmarkPlan(b *testing.B) {
	c := newHosts(100, 24)
	c.load(volumes.Concurrent, 100)
	for _, phase := range []string{"first", "growing"} {
		c.plan() // fills in the reports
		in := volumes.Input{
			Rows: c.rows, Disks: c.workers, PerTier: 2, ReplicationFactor: 2, Entries: c.entries,
			Owed: c.owed, Demand: c.demand,
		}
		b.Run(phase, func(b *testing.B) {
			for b.Loop() {
				volumes.Plan(ranked(in))
			}
		})
		for i := 0; i < 12 && phase == "first"; i++ {
			_, actions := c.plan()
			c.apply(actions)
		}
	}
}
