package simtest

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/internal/data/edge"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const (
	rackShrink      = 11                    // see edge.Config.Shrink
	wholePartsBytes = 2 << 20 >> rackShrink // fills one or two records of an upload
)

// rackDirs has a directory of each tier.
var rackDirs = [...]string{"/models/", "/sessions/", "/cache/"}

// machine describes a host. Without disks, it stores content in its data directory.
type machine struct {
	dc, rack, diskType string
	disks              []diskModel
}

// rackWorld is a cluster with any topology, in which invariants 22 to 25 are checked.
type rackWorld struct {
	*spaceWorld
	tune    func(*actors.Options)
	domains map[*host][4]string // see domain
	written int                 // files
	absent  *host               // is down, and will return
	layouts []layout            // that any volume may have
	cramped bool                // a disk is full or slow

	countsFrom map[*host]time.Duration // when the shares of a returned host are certain again
	stoppedAt  map[*host]time.Duration
	baseline   census                  // see checkNoStepDown
	arrived    map[*disk]time.Duration // see lastingDisks
	tried      map[string]losses       // caches survives
	placed     map[string][]losses     // caches placements
}

func newRackWorld(t *testing.T, seed uint64, tune func(*actors.Options), machines ...machine) *rackWorld {
	t.Cleanup(sim.DeterministicRand(seed))
	seed *= 2
	if !sharesMessages(seed) { // copying them would take a quarter of the time
		seed--
	}
	s := &site{name: "a", nodes: map[*host]*siteNode{}, story: newStory(Params{
		Seed: seed, Nodes: 3, Log: replayLog(), Trace: replayTrace(), Erasure: true, Knobs: regexp.MustCompile("none"),
	})}
	s.both = &twoSites{t: t, world: s.world, a: s, b: &site{story: &story{}}, shrink: rackShrink}
	w := &rackWorld{
		spaceWorld: &spaceWorld{twoSites: s.both}, tune: tune, domains: map[*host][4]string{}, baseline: census{},
		arrived: map[*disk]time.Duration{}, tried: map[string]losses{}, placed: map[string][]losses{},
		layouts: []layout{layoutOf(1, model.Replicated)}, stoppedAt: map[*host]time.Duration{},
		countsFrom: map[*host]time.Duration{},
	}
	s.limited = false
	s.booted = func(h *host, rt runtime.Runtime) error {
		sim.Observe(rt, beforeFaults{w})
		return w.boot(s, h, rt)
	}
	t.Cleanup(w.describeFailure)
	w.join(machines...)
	w.watchSteps(0)
	return w
}

func (w *rackWorld) describeFailure() {
	if !w.t.Failed() || w.newest() == nil {
		return
	}
	for _, h := range w.a.hosts {
		w.t.Logf("%s: %s, %d disks, down: %t", h.name, w.domains[h][2], len(h.disks), h.gone)
	}
	for _, job := range w.newest().catalog.Jobs() {
		if job.Active() {
			w.t.Log(job.Kind, job.Cause, job.Blockers)
		}
	}
}

// join starts machines, and waits until the catalog has their disks.
func (w *rackWorld) join(machines ...machine) {
	for _, m := range machines {
		h := &host{story: w.a.story, number: len(w.a.hosts) + 1}
		h.name = model.NodeID(fmt.Sprint("n-", h.number))
		w.domains[h] = [4]string{"", "host:" + h.label(), "rack:" + m.dc + "/" + m.rack, "dc:" + m.dc}
		h.tune = func(opt *actors.Options) {
			usual := actors.DefaultOptions() // its intervals cost few events
			opt.Tick, opt.HeartbeatInterval, opt.HashEvery = usual.Tick, 500*time.Millisecond, usual.HashEvery
			opt.ArchiveEvery, opt.CheckpointAfter, opt.LogMemoryBytes = 5*time.Second, 0, usual.LogMemoryBytes
			opt.SnapshotEveryBytes, opt.SnapshotChunkBytes = 1<<20, usual.SnapshotChunkBytes
			opt.CapacityBytes, h.data.LogSegmentBytes = 4<<30, 64<<10
			opt.Worker.Dc, opt.Worker.Rack, opt.Worker.DiskType = m.dc, m.rack, m.diskType
			opt.Settings = settings.Defaults()
			opt.Settings.MergeBelowBytes, opt.Settings.ScrubBytesPerSecond = 0, 0
			if w.tune != nil {
				w.tune(opt)
			}
		}
		h.start(vfs.NewMemFS(uint64(h.number)), m.disks)
		h.keepUp()
	}
	for !w.a.serving() || w.newest() == nil || !w.a.disksListed(w.newest().catalog) {
		require.Less(w.t, w.now(), 5*time.Minute, "the hosts do not join")
		w.run(100 * time.Millisecond)
	}
}

// newest returns the host whose catalog has applied most, even if it is down, or nil.
func (w *rackWorld) newest() (newest *host) {
	for _, h := range w.a.hosts {
		if h.catalog != nil && (newest == nil || h.catalog.Applied() > newest.catalog.Applied()) {
			newest = h
		}
	}
	return newest
}

// workingDisks returns the content disks that work, ordered by host.
func (w *rackWorld) workingDisks() (disks []*disk) {
	for _, h := range w.a.hosts {
		disks = append(disks, h.contentDisks()...)
	}
	return slices.DeleteFunc(disks, func(d *disk) bool { return !d.works() })
}

// paths returns the sorted paths of the files.
func (c census) paths() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c)), func(path string) bool { return path == theLog })
}

// concurrently runs count calls on one node, and returns their results.
func (w *rackWorld) concurrently(count int, call func(n *siteNode, i int) error) []error {
	w.t.Helper()
	n, results, left := w.a.nodes[w.a.anyHost()], make([]error, count), count
	for i := range count {
		n.Go(func() {
			results[i] = call(n, i)
			left--
		})
	}
	w.until("all requests are answered", func() bool { return left == 0 })
	return results
}

// insist repeats a call until it succeeds.
func (w *rackWorld) insist(call func(*siteNode) error) {
	w.t.Helper()
	w.eventually(time.Minute, func() string {
		return problemOf(w.concurrently(1, func(n *siteNode, _ int) error { return call(n) })[0])
	})
}

func (w *rackWorld) order(request messages.Headed) (reply messages.Answer) {
	w.t.Helper()
	w.insist(func(n *siteNode) (err error) {
		reply, err = n.edge.Ask(n.ctx, request)
		return err
	})
	return reply
}

func (w *rackWorld) setRule(dir string, scheme model.Scheme, encrypt bool) {
	w.t.Logf("at %v: %s gets the scheme %q", w.now(), dir, scheme.Label())
	w.a.schemes[dir], w.layouts = scheme, append(w.layouts, layoutOf(1, scheme))
	w.insist(func(n *siteNode) error {
		_, err := n.edge.SetEncoding(n.ctx, &messages.SetEncoding{
			Tenant: clientTenant, Rule: &messages.EncodingRule{Prefix: dir, Erasure: uint32(scheme), Encrypt: encrypt},
		})
		return err
	})
}

func (w *rackWorld) moveByRule(dir string, tier uint32) {
	rule := &messages.LifecycleRule{Prefix: dir, MoveToTier: tier, MoveAfterSeconds: 1}
	w.insist(func(n *siteNode) error {
		_, err := n.edge.SetLifecycle(n.ctx, &messages.SetLifecycle{
			Tenant: clientTenant, Prefix: rule.Prefix, Rules: []*messages.LifecycleRule{rule},
		})
		return err
	})
}

// store writes a new file, and checks its receipt.
func (w *rackWorld) store(n *siteNode, dir string, size int) error {
	w.written++
	path := fmt.Sprint(dir, w.written)
	reply, err := n.edge.Put(n.ctx, &model.PutRequest{
		Tenant: clientTenant, Path: path, Size: int64(size), Body: bytes.NewReader(blob(path, size)),
	})
	if err == nil {
		w.checkPutReceipt(path, reply)
	}
	return err
}

// load reads a file as a client does.
func (w *rackWorld) load(n *siteNode, path string) error { return w.loadWith(n, n.edge, path) }

func (w *rackWorld) loadWith(n *siteNode, reader *edge.Client, path string) error {
	stat, err := n.edge.Stat(n.ctx, clientTenant, path, false)
	if err != nil {
		return err
	}
	r, err := reader.Content(n.ctx, clientTenant, path, stat.Row, 0, stat.Row.SizeBytes)
	if err != nil {
		return err
	}
	defer r.Close()
	content, err := io.ReadAll(r)
	if err == nil && !bytes.Equal(content, blob(path, int(stat.Row.SizeBytes))) {
		w.a.violate("%s has wrong bytes", path)
	}
	return err
}

// thinOut deletes every second file, and starts a purge, which compacts their volumes although they are small.
func (w *rackWorld) thinOut() {
	paths := w.takeCensus().paths()
	w.concurrently(len(paths)/2, func(n *siteNode, i int) error {
		_, err := n.edge.Delete(n.ctx, clientTenant, paths[2*i], nil)
		return err
	})
	purging := proto.CloneOf(w.newest().catalog.Cluster().Settings)
	purging.Purge = true
	w.order(&messages.ChangeSettings{Settings: purging})
}

// stop turns off a host.
func (w *rackWorld) stop(h *host) {
	w.stoppedAt[h] = w.now()
	h.turnOff(false)
}

// fillDisk leaves 7 % of a disk free: too little for clients, but enough for repair and compaction.
func (w *rackWorld) fillDisk(d *disk) {
	w.cramped = true
	d.FS().SetCapacity(d.foreignBytes * 7 / 93)
}

func (w *rackWorld) slowDisk(d *disk) {
	w.cramped = true
	d.Slow(300*time.Millisecond, time.Hour)
}

// corrupt flips the last byte of a record in some of its shares.
func (w *rackWorld) corrupt(path string, record shareSet, shares []share) {
	delete(w.baseline, path)
	for _, s := range shares {
		last := int64(record.extent.Offset + record.extent.RecordBytes - 1)
		require.NoError(w.t, s.disk.FS().Damage(fileOfVolume(record.volume), last))
	}
}

// watch lets time pass, and checks the claims of the cluster meanwhile.
func (w *rackWorld) watch(span time.Duration) {
	w.t.Helper()
	for end := w.now() + span; w.now() < end; w.run(w.a.duration(0, time.Second)) {
		w.checkClaims()
	}
}
