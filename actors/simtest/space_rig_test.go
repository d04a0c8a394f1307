package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const (
	spaceStepTimeout = 15 * time.Second // of the edge
	uploadExpiry     = 12 * time.Second
)

// diskSize describes each disk of a cluster.
type diskSize struct {
	capacity, reserve uint64
	fullShare         float64 // the setting disk.full_used_share
	whole             bool    // capacity is that of the file system, so log and snapshots count, too
}

var (
	largeDisk       = diskSize{capacity: 32 << 20, reserve: 1 << 20, fullShare: 0.9}
	fullAtWatermark = diskSize{capacity: 2 << 20, reserve: 64 << 10, fullShare: 0.8}
	fullAtReserve   = diskSize{capacity: 2 << 20, reserve: 400 << 10, fullShare: 0.9}
	wholeDisk       = diskSize{capacity: 3 << 20, reserve: 1 << 20, fullShare: 0.9, whole: true}
)

// usable returns how many bytes of the disk tier 1 may fill.
func (d diskSize) usable() uint64 {
	return min(d.capacity-d.reserve, uint64(float64(d.capacity)*d.fullShare))
}

type spaceParams struct {
	seed       uint64
	nodes      int // 0: one
	disk       diskSize
	dirs       []*directory
	link       bool          // linkedDir is linked to a second cluster, which has one node and a large disk
	upgrade    bool          // the nodes begin with an older program
	still      bool          // nothing is compacted or changes its tier, and no upload expires
	backupKeep time.Duration // the setting backup.keep_seconds
	jobLimit   uint64        // the setting background_bytes_per_second
	expiry     time.Duration // of uploads; 0: uploadExpiry

	knobs       *regexp.Regexp // see Params.Knobs
	mix         encodingMix
	shrinkBy    int  // see edge.Config.Shrink; 0: the seed decides
	hardware    bool // see Params.Hardware; disk is then the smallest
	storedIndex bool // see Params.StoredIndex
}

// spaceWorld is a cluster (site a) with the reference model of its files. Site b has nodes only if there is a link.
type spaceWorld struct {
	*twoSites
	spaceParams
	model   reference
	calls   []*nodeCall // in flight
	backups []*takenBackup
	uploads int    // multipart uploads begun
	stopped bool   // clients and faults have ended
	evicted uint64 // files, as far as the checker of backups has seen
	room    roomWatch
}

// nodeCall is blocking code that runs on a node.
type nodeCall struct {
	host *host
	then func(error)
}

var errNodeDied = errors.New("the node of the request died")

func newSpaceWorld(t *testing.T, p spaceParams) *spaceWorld {
	t.Cleanup(sim.DeterministicRand(p.seed))
	p.nodes = p.mix.nodes(max(1, p.nodes))
	w := &spaceWorld{
		twoSites:    &twoSites{t: t, a: &site{name: "a"}, b: &site{name: "b"}, wan: wan{delay: 20 * time.Millisecond}},
		spaceParams: p, model: newReference(p.dirs),
	}
	w.encoding, w.shrink = p.mix, cmp.Or(p.shrinkBy, drawShrink(p.seed, p.knobs))
	if p.shrinkBy == 0 && (p.mix.on || (p.disk != largeDisk && p.nodes > 1)) {
		w.shrink = min(w.shrink, 5) // records keep several blocks, and disks fill soon
	}
	for i, s := range w.sites() {
		nodes := [2]int{p.nodes, 1}[i]
		s.story = newStory(observed(Params{
			Seed: 2*p.seed + uint64(i), Nodes: nodes, Log: replayLog(), Trace: replayTrace(),
			StoredIndex: p.storedIndex, Knobs: p.knobs, Erasure: p.mix.on, Hardware: p.hardware,
		}))
		t.Cleanup(s.closeIndexes)
		w.world, s.world, s.fired = w.a.world, w.a.world, w.a.fired
		s.prefix, s.places, s.limited = s.name+"-", 1000*i, false
		s.both, s.other, s.nodes = w.twoSites, w.sites()[1-i], map[*host]*siteNode{}
		s.booted = func(h *host, rt runtime.Runtime) error { return w.boot(s, h, rt) }
	}
	w.a.logKnobs(t)
	if p.jobLimit != 0 {
		w.a.checkTraffic(float64(p.jobLimit))
	}
	for i := range p.nodes {
		w.addHost(w.a, vfs.NewMemFS(p.seed<<8+uint64(i)), p.disk, p.upgrade)
	}
	if p.link {
		w.addHost(w.b, vfs.NewMemFS(p.seed<<8+255), largeDisk, false)
	}
	w.until("the clusters form", func() bool { return w.a.formed(p.nodes) && (!p.link || w.b.formed(1)) })
	for _, s := range w.sites() {
		s.startRules(p.dirs...)
	}
	if p.link {
		for _, d := range p.dirs {
			if d.retain != 0 && d.prefix == linkedDir { // otherwise the link holds locked files
				w.b.must(d.setVersioning)
			}
		}
		w.addLink()
	}
	for _, d := range p.dirs {
		w.a.must(d.setVersioning)
	}
	w.keepAuditing()
	return w
}

// addHost boots a machine whose intervals are close to those of production, so that a minute costs few events.
func (w *spaceWorld) addHost(s *site, fs *vfs.MemFS, disk diskSize, older bool) {
	h := &host{story: s.story, number: len(s.hosts) + 1}
	h.name, h.older = model.NodeID(fmt.Sprintf("%sn-%d", s.prefix, h.number)), older
	if disk.whole {
		fs.SetCapacity(int64(disk.capacity))
	}
	h.tune = func(opt *actors.Options) {
		usual := actors.DefaultOptions()
		opt.Tick, opt.HeartbeatInterval, opt.HashEvery = usual.Tick, time.Second, 100
		opt.ArchiveEvery, opt.SnapshotEveryBytes, opt.SnapshotChunkBytes = usual.ArchiveEvery, 64<<10, 4<<10
		opt.CapacityBytes, opt.ReserveBytes, opt.MaxVolumeBytes = disk.capacity, disk.reserve, 128<<10
		opt.Settings = settings.Defaults()
		opt.Settings.WarnUsedShare, opt.Settings.FullUsedShare = disk.fullShare, disk.fullShare
		opt.Settings.MergeBelowBytes, opt.Settings.ScrubBytesPerSecond = 8<<10, 0
		opt.Settings.BackgroundBytesPerSecond = w.jobLimit
		opt.Settings.ErasureMinBytes = erasureMinBytes
		opt.Settings.UploadExpirySeconds = wholeSeconds(cmp.Or(w.expiry, uploadExpiry))
		opt.Settings.BackupKeepSeconds = wholeSeconds(w.backupKeep)
		if w.still {
			opt.Settings.CompactDeadShare, opt.Settings.MergeBelowBytes, opt.Settings.UploadExpirySeconds = 0, 0, 3600
		}
	}
	h.start(fs, h.drawDisks(int64(disk.capacity)))
	h.keepUp()
}

func wholeSeconds(d time.Duration) uint64 { return uint64(d / time.Second) }

// boot starts the parts of a process that are not actors, and ends the calls of the host's previous process.
func (w *spaceWorld) boot(s *site, h *host, rt runtime.Runtime) error {
	for _, c := range slices.Clone(w.calls) {
		if c.host == h {
			w.endCall(c, errNodeDied)
		}
	}
	_, err := s.newNode(h, rt, spaceStepTimeout)
	if w.still {
		h.mover = nil
	}
	return err
}

// call runs f on a node of site a that serves. then gets its result, or errNodeDied.
func (w *spaceWorld) call(f func(*siteNode) error, then func(error)) {
	w.callOn(w.a.anyHost(), f, then)
}

// callOn is call with a preferred host.
func (w *spaceWorld) callOn(h *host, f func(*siteNode) error, then func(error)) {
	c := &nodeCall{host: h, then: then}
	w.calls = append(w.calls, c)
	if !h.node.Up() || !h.ready {
		c.host = nil
		w.world.At(100*time.Millisecond, func() { c.then = nil; w.endCall(c, nil); w.call(f, then) })
		return
	}
	n := w.a.nodes[h]
	n.Go(func() { w.endCall(c, f(n)) })
}

func (w *spaceWorld) endCall(c *nodeCall, err error) {
	w.calls = slices.DeleteFunc(w.calls, func(other *nodeCall) bool { return other == c })
	if c.then != nil {
		c.then(err)
	}
}

// await runs the world until the function that start gets is called, and returns its argument.
func (w *spaceWorld) await(start func(then func(error))) (err error) {
	w.t.Helper()
	done := false
	start(func(result error) { err, done = result, true })
	w.until("a request is answered", func() bool { return done })
	return err
}

// run lets time pass. It ends the test at the first violation.
func (w *spaceWorld) run(d time.Duration) {
	w.t.Helper()
	over := false
	w.world.At(d, func() { over = true })
	w.until("the time has passed", func() bool { return over })
}

// eventually runs the world until problem returns "". It ends the test if that takes longer than limit.
func (w *spaceWorld) eventually(limit time.Duration, problem func() string) {
	w.t.Helper()
	for end := w.now() + limit; ; w.run(time.Second) {
		what := problem()
		if what == "" {
			return
		}
		if w.now() >= end {
			w.t.Fatalf("at %v, after %v: %s", w.now(), limit, what)
		}
	}
}

func (w *spaceWorld) now() time.Duration { return w.world.Elapsed() }

// newestCatalog returns the catalog of a running host that has applied most, or nil.
func (s *site) newestCatalog() (newest *rules.Catalog) {
	for _, h := range s.currentHosts() {
		if h.node.Up() && h.catalog != nil && (newest == nil || h.catalog.Applied() > newest.Applied()) {
			newest = h.catalog
		}
	}
	return newest
}

// upgraded reports whether the cluster has reached the next version.
func (w *spaceWorld) upgraded() bool {
	c := w.a.newestCatalog()
	return c != nil && c.Cluster().GetClusterVersion() == nextVersion
}

// keepAuditing runs the checkers once a second.
func (w *spaceWorld) keepAuditing() {
	w.world.At(time.Second, func() {
		w.keepAuditing()
		for _, h := range w.a.currentHosts() {
			if h.node.Up() {
				w.a.checkHost(h)
			}
		}
		w.checkBackups()
		if w.model.files != nil {
			w.a.start(func(n *siteNode) { _, _ = w.audit(n) })
			w.a.start(w.checkRoom)
		}
	})
}

// audit lists all versions, compares them with the reference model, and returns them.
func (w *spaceWorld) audit(n *siteNode) ([]*messages.ListedFile, error) {
	began := w.now()
	page, err := n.edge.List(n.ctx, allVersions())
	if err == nil {
		w.compare("the cluster", page, began)
	}
	return page.GetFiles(), err
}

func allVersions() *messages.List {
	return &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Tenant: clientTenant, Prefix: "/", Of: messages.List_VERSIONS,
		Limit: model.MaxListLimit,
	}
}
