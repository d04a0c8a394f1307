package simtest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

// fate is what a disaster leaves of a host.
type fate int

const (
	fateIntact     fate = iota
	fateLog             // its log and its snapshots are gone
	fateSystemDisk      // its data directory is gone; its other disks are intact
	fateDestroyed
)

// disaster is one operator seed. The operator drains, removes and maintains hosts during faults. Then all hosts stop
// during writes, and lose more than any tier survives. The operator creates a new cluster from the rest, by the advice
// of the doctor or by a mistake, and follows the doctor on each other machine.
type disaster struct {
	*probe
	random *rand.Rand
	// early has the values of the files of tier 1 that every log and the archive know; "" for a deleted file.
	early   map[string]string
	keepsIt bool          // the new cluster must have them
	saved   *recovery.Dir // a backup of the catalog, or nil
	written int           // counts the files of later writes
	stale   *host         // it has stopped before the others, or nil
	fates   map[*host]fate
	nodeIDs map[string]*host // by the id in their node.yaml, which the simulator's catalog does not use
	survivors
}

func TestOperatorSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		d := newDisaster(t, seed)
		for range d.random.IntN(5) {
			d.routine()
		}
		d.strike()
		if d.createCluster() {
			d.deleteSome()
			d.bringBack()
			d.check()
		}
		return d.story.fired
	})
	if sum.seeds >= 100 {
		for _, what := range []string{
			"takeover", "recover", "restore", "majority survived", "drain", "maintenance", "removal", "forced removal",
			"file beyond rescue", "coded file rescued", "moved file rescued", "file in lost+found",
		} {
			assert.NotZero(t, sum.fired[what], "never seen: %s", what)
		}
	}
}

// The log of a removed node names files, and its disks hold some, so the invariant of recovery applies to it.
func TestStory_AClusterIsRecoveredFromARemovedNodeAlone(t *testing.T) {
	recovered := 0
	for seed := uint64(1); recovered < 4; seed++ {
		require.Less(t, seed, uint64(40), "no removed node has become the first voter")
		d := newDisaster(t, seed)
		if len(d.story.hosts) < 3 {
			continue
		}
		d.host = d.story.master()
		followers := slices.DeleteFunc(d.story.currentHosts(), func(h *host) bool { return h == d.host })
		removed := followers[0]
		d.giveUp(removed)
		d.pause(time.Second)
		removed.turnOff(false)
		d.strikeWith(func(h *host) fate {
			if h == removed {
				return fateIntact
			}
			return fateDestroyed
		})
		if d.createCluster() {
			d.deleteSome()
			d.bringBack()
			d.check()
		}
		recovered += d.story.fired["removed first voter"]
	}
}

// newDisaster returns a cluster with files of all tiers. One of four nodes holds no log.
func newDisaster(t *testing.T, seed uint64) *disaster {
	random := rand.New(rand.NewPCG(seed, 0x6f70657261746f72))
	params := Params{
		Seed: seed, Nodes: []int{1, 2, 3, 3, 3, 4, 5, 5}[random.IntN(8)], Disks: 2 * random.IntN(2),
		Still: random.IntN(4) == 0, Alike: true, Erasure: true, StoredIndex: usesStoredIndex(seed),
	}
	if params.Nodes == 1 {
		params.Disks = 3
	}
	d := &disaster{
		probe: newProbeOf(t, params), random: random, fates: map[*host]fate{}, nodeIDs: map[string]*host{},
	}
	d.story.world.Run(3 * time.Second) // the volumes that had fewer copies are sealed
	switch {
	case params.Nodes >= 4:
		d.setScheme("/datasets/", model.SchemeOf(2+random.IntN(params.Nodes-3), 2))
	case params.Nodes == 3 && params.Disks == 2:
		scheme, err := model.SchemeOf(4, 2).WithPerHost(2)
		require.NoError(t, err)
		d.setScheme("/datasets/", scheme)
	}
	d.early = d.mixed(4 + random.IntN(5))
	maps.DeleteFunc(d.early, func(path, _ string) bool { return !strings.HasPrefix(path, "/models/") })
	for n := range 8 + random.IntN(30) {
		path := fmt.Sprint([]string{"/datasets/", "/datasets/", "/vectors/v", "/cache/c"}[random.IntN(4)], n)
		d.large(path, "value of "+path, 4000+random.IntN(8000))
	}
	d.journaled()
	d.story.world.Run(time.Duration(300+random.IntN(2000)) * time.Millisecond)
	if random.IntN(3) == 0 {
		d.saved = new(d.backup())
	}
	return d
}

func (d *disaster) logf(format string, args ...any) {
	d.t.Helper()
	d.t.Logf("at %v: %s", d.story.world.Elapsed(), fmt.Sprintf(format, args...))
}

func (d *disaster) pause(atMost time.Duration) {
	d.story.world.Run(time.Duration(d.random.Int64N(int64(atMost))))
}

// writeSome sends writes of all tiers without waiting for them.
func (d *disaster) writeSome(count int) {
	for range count {
		d.written++
		path := fmt.Sprint("/late/", d.written)
		d.sendTier(path, "value of "+path, model.Tiers[d.random.IntN(len(model.Tiers))])
		d.pause(3 * time.Millisecond)
	}
}

// strike stops all hosts while writes are in flight and some followers lag, and draws what is left of each.
func (d *disaster) strike() { d.strikeWith(d.drawFate) }

func (d *disaster) drawFate(h *host) fate {
	drawn := []fate{fateIntact, fateIntact, fateLog, fateSystemDisk, fateDestroyed}[d.random.IntN(5)]
	if h == d.stale && d.random.IntN(2) == 0 {
		return fateIntact
	}
	if drawn == fateSystemDisk && len(h.disks) == 0 {
		return fateDestroyed
	}
	return drawn
}

func (d *disaster) strikeWith(fateOf func(*host) fate) {
	s := d.story
	for range d.random.IntN(3) {
		s.world.SetDelay(s.anyHost().name, s.anyHost().name, sim.Span{Max: 40 * time.Millisecond})
	}
	d.writeSome(30)
	newest := uint64(0)
	for _, h := range s.currentHosts() {
		if h.node.Up() && h.catalog != nil && h.catalog.Applied() > newest {
			newest, d.named = h.catalog.Applied(), d.filesOf(h)
		}
	}
	var spared []*disk
	for _, h := range s.hosts {
		h.turnOff(d.random.IntN(2) == 0)
		for _, other := range s.hosts {
			s.world.SetDelay(h.name, other.name, ordinaryDelay)
		}
		d.nodeIDs[d.nodeID(h)] = h
		d.fates[h] = fateOf(h)
		d.logf("%s has fate %d", h.name, d.fates[h])
		if d.fates[h] == fateLog {
			h.wipe(d.t, "log", "snapshots")
		}
		spared = append(spared, d.sparedDisks(h)...)
	}
	d.records = d.recordsOn(spared)
}

// sparedDisks returns the disks of a host that the disaster has left intact.
func (d *disaster) sparedDisks(h *host) []*disk {
	switch d.fates[h] {
	case fateSystemDisk:
		return h.allDisks()[1:]
	case fateDestroyed:
		return nil
	default:
		return h.allDisks()
	}
}

// shuffled returns the hosts in a random order.
func (d *disaster) shuffled(hosts []*host) []*host {
	hosts = slices.Clone(hosts)
	d.random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	return hosts
}

// deleteSome deletes files before the other hosts return with their copies.
func (d *disaster) deleteSome() {
	d.deleted = files{}
	all := d.filesOf(d.story.master())
	for _, path := range all.paths() {
		_, isEarly := d.early[path]
		if isEarly || strings.HasPrefix(path, "/lost+found/") || d.random.IntN(8) != 0 {
			continue
		}
		d.remove(path)
		d.deleted[path] = all[path]
	}
}

// bringBack starts what is left of the other hosts, and then gives up the destroyed ones. The operator sometimes gives
// up a host that is yet to return.
func (d *disaster) bringBack() {
	var destroyed []*host
	for _, h := range d.shuffled(d.story.hosts) {
		fate, struck := d.fates[h]
		switch {
		case !struck || !h.gone:
		case fate == fateDestroyed:
			destroyed = append(destroyed, h)
		default:
			d.pause(4 * time.Second)
			if d.random.IntN(4) == 0 {
				d.giveUp(h)
			}
			d.rejoin(h)
		}
	}
	for _, h := range destroyed {
		d.giveUp(h)
	}
}

// giveUp removes a host that the catalog may know. Like the command, it uses force only after a refusal. It checks that
// nothing is lost without force, and that what-if has named each file that is lost with it.
func (d *disaster) giveUp(h *host) {
	d.logf("workers rm %s --force", h.name)
	lostBefore := d.lostPaths()
	var previewed []string
	for tries, forced := 0, false; ; tries++ {
		r := ask[*messages.RemoveNodeReply](d.probe, gatewayPath,
			&messages.RemoveNode{Header: d.header(), Node: string(h.name), Forced: forced})
		if r.Error == nil || r.Error.Code == string(model.CodeNotFound) {
			break
		}
		require.Less(d.t, tries, 30, "%v", r.Error)
		if forced { // a voter that has just returned may not work yet
			d.story.world.Run(time.Second)
		}
		forced = true
		d.story.forcedOut = append(d.story.forcedOut, h.name)
		previewed = d.unreadableWithout(h)
	}
	for _, path := range d.lostPaths() {
		if !slices.Contains(lostBefore, path) {
			d.story.count("forced removal")
			require.Contains(d.t, previewed, path, "the preview of the removal of %s omits %s", h.name,
				d.describeVolumeOf(d.filesOf(d.story.master())[path]))
		}
	}
}

// unreadableWithout returns the paths that what-if names for the loss of a host.
func (d *disaster) unreadableWithout(h *host) (paths []string) {
	r := ask[*messages.WhatIfReply](d.probe, gatewayPath,
		&messages.WhatIf{Header: d.header(), Lose: []string{"disk:" + string(h.name)}})
	require.NoError(d.t, r.Error.Err("what-if"))
	all := d.filesOf(d.story.master())
	for _, path := range all.paths() {
		if slices.Contains(r.Volumes, all[path].Extents[0].Volume) {
			paths = append(paths, path)
		}
	}
	return paths
}

// lostPaths returns the files that the catalog has given up. It leaves out those that a disk has lost in the power cut,
// because the master may notice that at any time.
func (d *disaster) lostPaths() (paths []string) {
	all := d.filesOf(d.story.master())
	for _, path := range all.paths() {
		extent := all[path].Extents[0]
		row, _ := d.story.masterCatalog().Volume(extent.Volume)
		if slices.ContainsFunc(row.Lost, func(l *messages.LostRange) bool {
			return l.Disk == "" && extent.Offset+extent.RecordBytes > l.From
		}) {
			paths = append(paths, path)
		}
	}
	return paths
}

func (d *disaster) check() {
	s := d.story
	settled := func() bool {
		return !slices.ContainsFunc(s.masterCatalog().Volumes(), (*messages.VolumeRow).AwaitsScan)
	}
	// The result must last: nothing that was rescued is deleted again. A longer copy that is reported late makes the
	// cluster verify all copies of its volume again, so the count may start over.
	for waited, goodFor := 0, 0; waited < 90 && goodFor <= 3; waited++ {
		s.world.Run(time.Second)
		goodFor++
		if len(d.compareWithDisks(d.survivors)) > 0 || !settled() {
			goodFor = 0
		}
	}
	for _, problem := range d.compareWithDisks(d.survivors) {
		s.violate("%s", problem)
	}
	require.Empty(d.t, s.bad)
	now := d.filesOf(s.master())
	for _, path := range slices.Sorted(maps.Keys(d.early)) {
		if d.keepsIt {
			assert.Equal(d.t, d.early[path], d.valueOf(now[path]), path)
		}
	}
	s.fired["file beyond rescue"] += len(d.unreadablePaths())
	s.fired["file in lost+found"] += len(d.lostAndFound())
}
