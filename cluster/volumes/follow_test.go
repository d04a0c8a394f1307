package volumes_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

// cluster is a set of workers and their open volumes, of which every action succeeds.
type cluster struct {
	owed    map[volumes.Class]volumes.Owed
	workers []volumes.Disk
	rows    []*messages.VolumeRow
	tiers   []*messages.TierRow
	single  map[model.Tier]bool
	next    uint64
	causes  map[model.Tier][]string // of the seals so far
	opening map[uint64]bool         // volumes that take no writes yet
	entries map[volumes.Class][]string
	full    uint64 // the volume that is full
	job     bool   // a job needs room
	demand  map[volumes.Pool]volumes.Demand
	ends    map[uint64]uint64 // by volume
}

// newCluster reads workers written as "name disk free% dc/rack"; what is left out at the
// end is 100% and no label.
func newCluster(workers ...string) *cluster {
	c := &cluster{next: 1, causes: make(map[model.Tier][]string), entries: make(map[volumes.Class][]string)}
	for _, text := range workers {
		c.join(text)
	}
	return c
}

func (c *cluster) join(text string) {
	part := append(strings.Fields(text), "", "", "")
	w := worker(part[0])
	w.DiskType, w.Free, w.Total, w.Writable = part[1], 100, 100, 1<<40
	if part[2] != "" {
		if _, err := fmt.Sscanf(part[2], "%d%%", &w.Free); err != nil {
			panic(err)
		}
	}
	w.DC, w.Rack, _ = strings.Cut(part[3], "/")
	c.workers = append(c.workers, w)
}

func (c *cluster) change(node string, f func(*volumes.Disk)) {
	f(&c.workers[slices.IndexFunc(c.workers, func(w volumes.Disk) bool { return w.ID == node })])
}

func (c *cluster) plan() ([]volumes.Usable, []volumes.Action) {
	for i := range c.workers {
		c.workers[i].Reports = make(map[uint64]*messages.VolumeReport)
		for _, row := range c.rows {
			for _, m := range row.Members {
				if m.Disk == c.workers[i].ID {
					c.workers[i].Reports[row.Id] = &messages.VolumeReport{
						Volume: row.Id, Generation: 1, Writable: true, Full: row.Id == c.full, End: c.ends[row.Id],
					}
				}
			}
		}
	}
	usable, actions, _ := volumes.Plan(ranked(volumes.Input{
		Rows: c.rows, Disks: c.workers, PerTier: 2, ReplicationFactor: 2,
		Tiers: c.tiers, Single: c.single, Opening: c.opening, Entries: c.entries,
		Owed: c.owed, JobNeedsRoom: c.job,
		Demand: c.demand,
	}))
	return usable, actions
}

func (c *cluster) apply(actions []volumes.Action) {
	for _, a := range actions {
		switch a.Kind {
		case volumes.Create:
			row := &messages.VolumeRow{
				Id: c.next, Tier: uint32(a.Tier), State: messages.VolumeState_OPEN, Generation: 1, Large: a.Large,
				Widest:  a.Widest,
				Erasure: uint32(a.Scheme), CreatedAt: c.next,
			}
			for _, node := range a.Replicas {
				row.Members = append(row.Members, &messages.VolumeMember{Disk: node})
			}
			c.rows = append(c.rows, row)
			c.next++
		case volumes.Seal:
			c.causes[a.Tier] = append(c.causes[a.Tier], a.Cause)
			c.rows = slices.DeleteFunc(c.rows, func(row *messages.VolumeRow) bool { return row.Id == a.Volume })
		}
	}
}

// converge plans and acts until there is nothing to do.
func (c *cluster) converge(t *testing.T) {
	t.Helper()
	for range 6 {
		_, actions := c.plan()
		if len(actions) == 0 {
			return
		}
		c.apply(actions)
	}
	_, actions := c.plan()
	require.Fail(t, "the plan does not come to rest", "%+v", actions)
}

// on lists the members of a tier's volumes, each volume's sorted.
func (c *cluster) on(t model.Tier) (sets []string) {
	for _, row := range c.rows {
		if row.Tier == uint32(t) {
			var nodes []string
			for _, m := range row.Members {
				nodes = append(nodes, m.Disk)
			}
			slices.Sort(nodes)
			sets = append(sets, strings.Join(nodes, " "))
		}
	}
	slices.Sort(sets)
	return sets
}

func TestPlan_OpenVolumesFollowTheWorkers(t *testing.T) {
	joins := func(text string) func(*cluster) { return func(c *cluster) { c.join(text) } }
	free := func(node string, percent uint64) func(*cluster) {
		return func(c *cluster) { c.change(node, func(w *volumes.Disk) { w.Free = percent }) }
	}
	slow := func(node string) func(*cluster) {
		return func(c *cluster) { c.change(node, func(w *volumes.Disk) { w.Slow = "it takes 100ms" }) }
	}
	both := func(changes ...func(*cluster)) func(*cluster) {
		return func(c *cluster) {
			for _, change := range changes {
				change(c)
			}
		}
	}
	for _, test := range []struct {
		name   string
		before []string
		change func(*cluster)
		tier   model.Tier
		want   []string // where the tier's volumes are afterwards
		cause  string   // why volumes were sealed; empty: none was
	}{
		{"a third worker: critical data gets its third copy", []string{"a ssd", "b ssd"}, joins("c ssd"),
			1, []string{"a b c", "a b c", "a b c"}, volumes.CauseMoreCopies},
		{"three workers join the first concurrently", []string{"a ssd"},
			both(joins("b ssd"), joins("c ssd"), joins("d ssd")),
			1, []string{"a b c", "a b d", "b c d", "b c d"}, "it has fewer copies than its tier needs"},
		{"a fourth like the others: it gets volumes, and none is sealed", []string{"a ssd", "b ssd", "c ssd"},
			joins("d ssd"),
			3, []string{"a", "b", "c", "d"}, ""},
		{"a hard disk joins: rebuildable data goes there, all of it", []string{"a ssd", "b ssd"}, joins("c hdd"),
			3, []string{"a", "c", "c"}, volumes.CauseHigherScore},
		{"a hard disk joins: important data stays on the SSDs", []string{"a ssd", "b ssd"}, joins("c hdd"),
			2, []string{"a b", "a b"}, ""},
		{"an SSD joins hard disks: critical data has a copy there", []string{"a hdd", "b hdd", "c hdd"}, joins("d ssd"),
			1, []string{"a b d", "a c d"}, volumes.CauseHigherScore},
		{"an NVMe disk is no reason to leave an SSD", []string{"a ssd", "b ssd", "c ssd"}, joins("d nvme"),
			1, []string{"a b c", "a b c", "a b c", "a b d"}, ""},
		{"a worker in another datacenter: every volume has a copy there",
			[]string{"a ssd 100% x", "b ssd 100% x", "c ssd 100% x"}, joins("d ssd 100% y"),
			2, []string{"a d", "b d", "b d", "c d"}, volumes.CauseWider},
		{"a worker in another rack: every volume has a copy there",
			[]string{"a ssd 100% x/1", "b ssd 100% x/1", "c ssd 100% x/1"}, joins("d ssd 100% x/2"),
			2, []string{"a d", "b d", "b d", "c d"}, volumes.CauseWider},
		{"a worker in a rack that is there already: nothing moves", []string{"a ssd 100% x/1", "b ssd 100% x/2"},
			joins("c ssd 100% x/1"),
			2, []string{"a b", "a b", "b c"}, ""},
		{"a disk fills up: new data goes to the others", []string{"a ssd", "b ssd", "c ssd"}, free("a", 70),
			3, []string{"b", "c"}, volumes.CauseHigherScore},
		{"it fills up a little: nothing moves", []string{"a ssd", "b ssd", "c ssd"}, free("a", 80),
			3, []string{"a", "b", "c"}, ""},
		{"all disks fill up alike: nothing moves", []string{"a ssd", "b ssd"}, both(free("a", 30), free("b", 20)),
			3, []string{"a", "b"}, ""},
		{"a full hard disk is worse than an empty SSD", []string{"a hdd", "b ssd"}, free("a", 20),
			3, []string{"a", "b", "b"}, volumes.CauseHigherScore},
		{"I/O load and latency come and go: nothing moves", []string{"a ssd", "b ssd"},
			func(c *cluster) {
				c.change("a", func(w *volumes.Disk) { w.IOLoad, w.Latency, w.HasLatency = 1, 1e9, true })
			},
			3, []string{"a", "b"}, ""},
		{"the only hard disk is in every volume: one is in reserve on others", nil,
			both(joins("a hdd"), joins("b ssd"), joins("c ssd")),
			3, []string{"a", "a", "b"}, ""},
		{"a tier asks for more copies", []string{"a ssd", "b ssd"},
			func(c *cluster) { c.tiers = []*messages.TierRow{{Tier: 3, Copies: 2}} },
			3, []string{"a b", "a b"}, volumes.CauseMoreCopies},
		{"a tier asks for fewer copies", []string{"a ssd", "b ssd"},
			func(c *cluster) { c.tiers = []*messages.TierRow{{Tier: 2, Copies: 1}} },
			2, []string{"a", "b"}, volumes.CauseFewerCopies},
		{"a tier asks for more than there are", []string{"a ssd", "b ssd"},
			func(c *cluster) { c.tiers = []*messages.TierRow{{Tier: 2, Copies: 5}} },
			2, []string{"a b", "a b"}, ""},
		{"a tier prefers hard disks", []string{"a ssd", "b hdd"},
			func(c *cluster) { c.tiers = []*messages.TierRow{{Tier: 2, Copies: 1, DiskPreference: "hdd"}} },
			2, []string{"a", "b", "b"}, volumes.CauseFewerCopies},
		{"a slow disk, and two others for two copies: it is left", []string{"a ssd", "b ssd", "c ssd"}, slow("a"),
			2, []string{"b c", "b c"}, volumes.CauseSlow},
		{"a slow disk, and two others for one copy: it is left", []string{"a ssd", "b ssd", "c ssd"}, slow("a"),
			3, []string{"b", "c"}, volumes.CauseSlow},
		{"a slow disk, and two others for three copies: a slow copy is better than none",
			[]string{"a ssd", "b ssd", "c ssd"}, slow("a"),
			1, []string{"a b c", "a b c"}, volumes.CauseSlow},
		{"the only disk that suits the tier is slow", []string{"a hdd", "b ssd", "c ssd"}, slow("a"),
			3, []string{"b", "c"}, volumes.CauseSlow},
		{"two copies on two workers: the primary is the one that is not slow", []string{"a ssd", "b ssd"}, slow("a"),
			2, []string{"a b", "a b"}, volumes.CauseSlow},
		{"all disks are slow: nothing moves", []string{"a ssd", "b ssd"}, both(slow("a"), slow("b")),
			2, []string{"a b", "a b"}, ""},
		{"the licence ends: no copies are taken away", []string{"a ssd", "b ssd", "c ssd"},
			func(c *cluster) { c.single = map[model.Tier]bool{1: true} },
			1, []string{"a b c", "a b c", "a b c"}, ""},
		{"a worker is degraded: its volumes stay until it fails", []string{"a ssd", "b ssd"},
			func(c *cluster) {
				c.change("b", func(w *volumes.Disk) { w.State = messages.WorkerState_DEGRADED })
			},
			3, []string{"a", "b"}, ""},
		{"a worker has not reported its disk to a new master yet", []string{"a hdd", "b ssd"},
			func(c *cluster) {
				c.change("a", func(w *volumes.Disk) { w.Known, w.Free, w.Total, w.Writable = false, 0, 0, 0 })
			},
			3, []string{"a", "a", "b"}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(test.before...)
			c.converge(t)
			clear(c.causes)
			test.change(c)
			c.converge(t)
			assert.Equal(t, test.want, c.on(test.tier))
			if test.cause == "" {
				assert.Empty(t, c.causes[test.tier])
			} else {
				assert.Contains(t, c.causes[test.tier], test.cause)
			}
		})
	}
}

func TestPlan_ALicenceBringsTheCopies(t *testing.T) {
	c := newCluster("a ssd", "b ssd", "c ssd")
	c.single = map[model.Tier]bool{1: true, 2: true}
	c.converge(t)
	require.Equal(t, []string{"a", "b", "c"}, c.on(1))
	c.single = nil
	c.converge(t)
	assert.Equal(t, []string{"a b c", "a b c", "a b c"}, c.on(1))
	assert.Len(t, c.on(2), 3)
}

func TestPlan_EveryWorkerLeadsAVolumeOfEachTier(t *testing.T) {
	c := newCluster()
	for i := range 20 {
		c.join(fmt.Sprintf("w%02d ssd", i))
		c.converge(t)
	}
	for _, tier := range model.Tiers {
		leads, holds := make(map[string]int), make(map[string]int)
		for _, row := range c.rows {
			if row.Tier == uint32(tier) {
				leads[row.Members[0].Disk]++
				for _, m := range row.Members {
					holds[m.Disk]++
				}
			}
		}
		assert.Len(t, leads, 20, "tier %d", tier)
		for node, n := range holds {
			assert.LessOrEqual(t, n, 3*int(4-tier), "%s, tier %d", node, tier)
		}
	}
	for i := 20; i < 100; i++ {
		c.join(fmt.Sprintf("w%02d ssd", i))
	}
	c.converge(t)
	assert.Len(t, c.on(3), 32, "each write looks at all of them, so there is a limit")
	for i := 100; i < 160; i++ {
		c.join(fmt.Sprintf("w%02d ssd", i))
	}
	c.converge(t)
	assert.Len(t, c.on(3), 40, "the limit grows with the workers")
}

// A volume is sealed only when the one that takes its place takes writes, so that no write
// waits for it.
func TestPlan_AVolumeMovesWhenTheNextOneTakesWrites(t *testing.T) {
	c := newCluster("a ssd", "b ssd")
	c.converge(t)
	c.join("c ssd")
	usable, actions := c.plan()
	critical := func(usable []volumes.Usable) (out []volumes.Usable) {
		for _, u := range usable {
			if u.Tier == 1 {
				out = append(out, u)
			}
		}
		return out
	}
	require.Len(t, critical(usable), 2)
	for _, u := range critical(usable) {
		assert.True(t, u.ReplacementPending, "a write may wait for the third copy")
	}
	for _, a := range of(1, actions) {
		assert.Equal(t, volumes.Create, a.Kind)
	}
	c.apply(actions)
	usable, actions = c.plan()
	assert.Len(t, critical(usable), 3)
	for _, u := range critical(usable) {
		assert.Len(t, u.Replicas, 3)
		assert.False(t, u.ReplacementPending)
	}
	require.Len(t, of(1, actions), 2)
	for _, a := range of(1, actions) {
		assert.Equal(t, volumes.Seal, a.Kind)
	}
}

// Whatever the workers are like, the plan comes to rest, volumes are where a new one would
// be as good, and nothing moves because of load, latency and a few written bytes.
func TestPlan_ComesToRestAndStaysThere(t *testing.T) {
	for seed := range uint64(400) {
		rng := rand.New(rand.NewPCG(seed, 7))
		random := func(i int) string {
			return fmt.Sprintf("w%d %s %d%% dc%d/r%d", i, []string{"nvme", "ssd", "hdd"}[rng.IntN(3)], 10+rng.IntN(90),
				rng.IntN(2), rng.IntN(2))
		}
		c, n := newCluster(), 1+rng.IntN(6)
		for i := range n {
			c.join(random(i))
		}
		c.converge(t)
		for range 1 + rng.IntN(4) {
			c.join(random(n))
			n++
		}
		for i := range c.workers {
			if rng.IntN(5) == 0 {
				c.workers[i].Slow = "it takes 100ms"
			}
		}
		c.converge(t)
		clear(c.causes)
		for range 20 {
			for i := range c.workers {
				w := &c.workers[i]
				w.IOLoad, w.Latency, w.HasLatency = rng.Float64(), 0, rng.IntN(2) == 0
			}
			_, actions := c.plan()
			require.Empty(t, actions, "seed %d: only load and latency have changed", seed)
		}
		written := make([]uint64, len(c.workers))
		for i := range c.workers {
			written[i] = rng.Uint64N(3)
		}
		for range 3 {
			clear(c.causes)
			for i := range c.workers {
				c.workers[i].Free -= written[i]
			}
			c.converge(t)
			for i := range c.workers {
				c.workers[i].Free += written[i]
			}
			c.converge(t)
		}
		require.Empty(t, c.causes,
			"seed %d: volumes move to and fro for a few bytes that are written and deleted", seed)
	}
}
