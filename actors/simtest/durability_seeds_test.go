package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// drawMachines returns 3 to 10 hosts in unequal racks of up to three datacenters, in the order of their installation.
func drawMachines(random *rand.Rand) (machines []machine) {
	dcs, mixed := [...]int{1, 1, 2, 3, 3}[random.IntN(5)], random.IntN(2) == 0
	racks := dcs + random.IntN(4)
	drawType := func() string {
		if mixed {
			return diskTypes[random.IntN(len(diskTypes))]
		}
		return "ssd"
	}
	for i := range [...]int{3, 3, 4, 4, 5, 5, 6, 6, 7, 8, 9, 10}[random.IntN(12)] {
		rack := i
		if i >= racks {
			rack = random.IntN(racks)
		}
		// Racks of different datacenters have the same names.
		m := machine{dc: fmt.Sprint("d", rack%dcs), rack: fmt.Sprint("r", rack/dcs), diskType: drawType()}
		for range [...]int{0, 1, 1, 2, 2, 3}[random.IntN(6)] {
			m.disks = append(m.disks, diskModel{
				diskType: drawType(), roomBytes: 2 << 30 << random.IntN(4), foreignBytes: 1 << 30,
			})
		}
		machines = append(machines, m)
	}
	random.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	if random.IntN(2) == 0 { // one rack after the other
		slices.SortStableFunc(machines, func(a, b machine) int {
			return slices.Compare([]string{a.dc, a.rack}, []string{b.dc, b.rack})
		})
	}
	return machines
}

// drawRule gives tier 1 or 2 replicas, or a scheme that fits on the disks.
func (w *rackWorld) drawRule(tier int) {
	random, scheme := w.world.Rand(), model.Replicated
	for range 3 {
		parity := 3 - tier + random.IntN(1+tier)
		drawn, err := model.SchemeOf(2+random.IntN(3), parity).WithPerHost(min(parity, 1+random.IntN(3)/2))
		require.NoError(w.t, err)
		if w.fits(layoutOf(1, drawn)) {
			scheme = drawn
		}
	}
	if scheme.PerHost() > 1 {
		w.a.count("per-host scheme")
	}
	w.setRule(rackDirs[tier-1], scheme, false)
}

// writeSome stores files in all tiers: too small to be coded, of one record, or with a short tail.
func (w *rackWorld) writeSome(count int) {
	random := w.world.Rand()
	for _, err := range w.concurrently(count, func(n *siteNode, i int) error {
		size := [...]int{1, erasureMinBytes, wholePartsBytes + 1}[random.IntN(3)] + random.IntN(128)
		return w.store(n, rackDirs[i%5%3], size)
	}) {
		if !w.a.troubled {
			require.NoError(w.t, err)
		}
	}
}

// stopAny turns off a host.
func (w *rackWorld) stopAny() *host {
	h := w.a.anyHost()
	w.t.Logf("at %v: %s stops", w.now(), h.name)
	w.stop(h)
	return h
}

// onAnyMount applies a fault to a disk other than a data directory, if there is one.
func (w *rackWorld) onAnyMount(fault func(*disk)) {
	if d := w.a.drawDisk(slices.DeleteFunc(w.workingDisks(), func(d *disk) bool { return d.path == "" })); d != nil {
		w.t.Logf("at %v: the fault hits %s%s", w.now(), d.host.name, d.path)
		fault(d)
	}
}

// rackEvent is a fault, or a cause of background work.
type rackEvent struct {
	name string
	do   func(*rackWorld)
}

var rackFaults = []rackEvent{
	{"outage", func(w *rackWorld) { w.absent = w.stopAny() }},
	{"lost host", func(w *rackWorld) { w.stopAny() }},
	{"failed disk", func(w *rackWorld) { w.onAnyMount((*disk).destroy) }},
	{"full disk", func(w *rackWorld) { w.onAnyMount(w.fillDisk) }},
	{"slow disk", func(w *rackWorld) { w.onAnyMount(w.slowDisk) }},
	{"bad blocks", func(w *rackWorld) {
		w.stopAny()
		all, random := w.takeCensus(), w.world.Rand()
		for _, path := range all.paths() {
			if record := all[path][random.IntN(len(all[path]))]; random.IntN(3) == 0 {
				hit := func(s share) bool { // unsynced records are not in any block yet
					return s.readable() && s.disk.durableEnd(record.volume.Id) > record.extent.Offset &&
						random.IntN(3) > 0
				}
				w.corrupt(path, record, record.only(hit).shares)
			}
		}
		w.order(&messages.StartScrub{})
	}},
}

var rackJobs = []rackEvent{
	{"compaction", (*rackWorld).thinOut},
	{"conversion", func(w *rackWorld) { w.drawRule(1 + w.world.Rand().IntN(2)) }},
	{"tier move", func(w *rackWorld) {
		from := w.world.Rand().IntN(3)
		w.moveByRule(rackDirs[from], [...]uint32{2, 3, 2}[from])
	}},
	{"rewrite", func(w *rackWorld) {
		dir := rackDirs[w.world.Rand().IntN(2)]
		w.setRule(dir, w.a.schemes[dir], true)
		w.order(&messages.StartRewrite{})
	}},
}

func (w *rackWorld) play(e rackEvent) {
	w.t.Logf("at %v: %s", w.now(), e.name)
	w.a.count(e.name)
	e.do(w)
}

// playDurability grows a cluster that has files, runs a job during a fault, and finally tests what-if.
func playDurability(t *testing.T, seed uint64) *rackWorld {
	random := rand.New(rand.NewPCG(seed, 0x64757261))
	machines, merges, rebalances := drawMachines(random), random.IntN(2) == 0, random.IntN(3) == 0
	first := len(machines) - min(random.IntN(len(machines)), random.IntN(len(machines)))
	w := newRackWorld(t, seed, func(opt *actors.Options) {
		opt.Settings.AutoRebalance = rebalances
		if seed%5 == 0 { // as in production, a host is silent for a while before the log has that
			opt.HeartbeatInterval = 2 * time.Second
		}
		if merges {
			opt.Settings.MergeBelowBytes = 8 << 10
		}
	}, machines[:first]...)
	w.insist((*siteNode).activateKey)
	w.drawRule(1)
	w.drawRule(2)
	w.writeSome(10)
	for batch := range slices.Chunk(machines[first:], 1+random.IntN(4)) {
		w.join(batch...)
		w.checkClaims()
	}
	w.writeSome(5)
	if random.IntN(2) == 0 { // otherwise the fault may hit while volumes and votes move
		w.checkAtRest()
	}
	w.eventually(time.Minute, func() string {
		if voters := w.takeCensus()[theLog]; w.survives(share.readable, voters...)[hostLevel] < 1 {
			return fmt.Sprint("the log cannot lose a host: ", voters)
		}
		return ""
	})

	w.a.troubled = true
	w.play(rackFaults[seed%uint64(len(rackFaults))])
	w.watch(w.a.duration(0, 3*time.Second))
	w.play(rackJobs[random.IntN(len(rackJobs))])
	w.writeSome(3)
	w.watch(w.a.duration(time.Second, 4*time.Second))
	if w.absent != nil {
		t.Logf("at %v: the host returns", w.now())
		w.absent.turnOn()
		w.watch(2 * time.Second)                  // for its first reports
		w.eventually(time.Minute, func() string { // until then, what-if counts it as lost
			if row, _ := w.newest().catalog.Worker(string(w.absent.name)); row.State != messages.WorkerState_HEALTHY {
				return "the returned host is not healthy"
			}
			return ""
		})
	}
	w.checkAtRest()
	w.checkWhatIf(w.drawLoss())
	return w
}

// TestDurabilitySeeds checks invariants 22 to 25 and what-if in random topologies.
func TestDurabilitySeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		w := playDurability(t, seed)
		if seed%64 == 1 {
			require.Equal(t, w.world.TraceHash(), playDurability(t, seed).world.TraceHash(),
				"the same seed gave two traces")
		}
		return w.a.fired
	})
	if sum.seeds < 100 {
		return // too few to meet everything for certain
	}
	for _, what := range []string{
		"receipt checked", "exact status with a spare rack", "file moved", "per-host scheme", "quorum lost",
		"unreadable file of tier 1", "unreadable file of tier 2", "repair fits", "repair does not fit",
	} {
		assert.NotZero(t, sum.fired[what], "never seen: %s", what)
	}
}
