package simtest

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/actors/task"
	"tiercel/actors/worker"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// host is one node of the story: a machine, and the state of its latest process.
type host struct {
	// The blocking code of the process, which story.booted sets.
	runner    *task.Runner
	tasks     []task.Task
	heldKeys  func() []uint64
	mover     actors.Mover
	driveLink func(ctx context.Context, name string)

	story   *story
	name    model.NodeID
	fileID  model.NodeID // in its node.yaml at the last boot; the simulated cluster knows it by its name instead
	node    *sim.Node
	number  int
	data    *actors.Data
	catalog *rules.Catalog // nil while it holds none
	conf    func() *raftpb.ConfState
	index   storedIndex
	ready   bool
	reason  string
	gone    bool          // replaced: it will never come back
	since   time.Duration // world time of the last boot
	epoch   model.Epoch
	tune    func(*actors.Options)        // of this host alone
	join    func(*story, *host) []string // returns its --join list; nil: joinList
	// joinFlag is the --join list of its latest process.
	joinFlag []string
	moved    bool // its address has changed
	// staleRaftID is the Raft id under which this host has a log that is not the cluster's any more.
	staleRaftID uint64
	older       bool // its program knows only priorVersion
	quotaAt     at   // catalog position of the last quota check

	own     disk           // see dataDir
	disks   []*disk        // all others that it ever had
	mounts  []worker.Mount // its --disk flags
	rejoins bool           // it has lost its data directory
	// observeDisk, if not nil, attaches the checkers of the process to a disk that it opens.
	observeDisk func(*disk, vfs.FS) vfs.FS
}

// Intervals of a simulated cluster: short, so that ten missed ones fit into a run.
const (
	heartbeatInterval       = 300 * time.Millisecond
	masterHeartbeatInterval = 100 * time.Millisecond
)

// ordinaryDelay is the latency of one message over a healthy link.
var ordinaryDelay = sim.Span{Min: 50 * time.Microsecond, Max: 2 * time.Millisecond}

var diskTypes = [...]string{"nvme", "ssd", "hdd"}

// addHost boots a new machine with an empty disk: the first bootstraps the cluster, the others join it.
func (s *story) addHost() *host {
	return s.addHostWith(vfs.NewMemFS(s.params.Seed<<8 + uint64(len(s.hosts)+1)))
}

// addHostWith boots a new machine with the disk of another.
func (s *story) addHostWith(disk *vfs.MemFS) *host {
	h := &host{story: s, number: len(s.hosts) + 1, name: s.nextName()}
	// Only the initial hosts begin with the older program. Those that are added later have the newest.
	h.older = s.params.Upgrade && h.number <= s.params.Nodes
	h.start(disk, h.drawDisks(smallestDisk))
	s.varyBandwidth(h)
	h.keepUp()
	return h
}

// nextName returns the name of the next host that is added.
func (s *story) nextName() model.NodeID {
	return model.NodeID(fmt.Sprintf("%sn-%d", s.prefix, len(s.hosts)+1))
}

// boot opens the data directory and starts the actor tree.
func (h *host) boot(rt runtime.Runtime) error {
	h.ready = false
	h.catalog = nil
	h.data = nil
	h.since = h.story.world.Elapsed()
	sim.WrapMounts(rt, h.wrapMount)
	disk := rt.FS()
	if observe := h.story.params.observe; observe != nil {
		disk = observe(h, rt)
	}
	// A host that has lost its data directory takes its node id from the disks that it can read.
	var former []datadir.DiskFile
	for _, d := range h.disks {
		if file := d.identity(); file != nil && !d.faulty {
			former = append(former, *file)
		}
	}
	// Only the first host bootstraps a cluster, and it must not do so again after losing its data directory.
	joins := h.number > 1 || h.rejoins
	data, err := actors.OpenDataWithDisks(disk, h.openOffline, randomReader{h.story.random}, joins, former...)
	if err != nil {
		return err
	}
	h.data = data
	// If a node has taken a new id and kept its volumes, as after a takeover, node.yaml has the former id as its
	// predecessor. The simulated cluster knows nodes by their host names, so that id must be translated.
	h.fileID = data.Dir.Identity().NodeID
	if err := h.namePredecessor(); err != nil {
		return err
	}
	data.LogSegmentBytes = 2 << 10 // so that truncation has something to drop
	h.runner = nil
	h.tasks = nil
	h.driveLink = nil
	h.mover = nil
	if h.story.booted != nil {
		if err := h.story.booted(h, rt); err != nil {
			return err
		}
	}
	_, err = actors.Start(rt, data, h.options(rt))
	return err
}

// rareCheckpointAfter is the number of journal segments between two checkpoints of the archive, with LargeCatalog.
const rareCheckpointAfter = 48

func (h *host) options(rt runtime.Runtime) actors.Options {
	opt := actors.DefaultOptions()
	opt.SnapshotEveryBytes = 4 << 10 // many snapshots and truncations in a short run
	opt.SnapshotChunkBytes = 200     // and writes between any two pieces of one
	opt.LogMemoryBytes = 2 << 10     // a follower that is a few entries behind is served from disk
	opt.MaxVolumeBytes = 64 << 10
	opt.ReserveBytes = 0
	opt.HashEvery = 10
	opt.ArchiveEvery = cmp.Or(h.story.params.ArchiveEvery, 250*time.Millisecond)
	opt.CheckpointAfter = 6
	if h.story.params.UsualCheckpoints {
		opt.CheckpointAfter = 0
	}
	if h.story.params.NoArchive {
		opt.ArchiveEvery = 0
	}
	if h.story.params.History {
		opt.Traffic = func() []*messages.RequestCounts { return []*messages.RequestCounts{{Durations: []uint64{1}}} }
	}
	opt.Runner = h.runner
	opt.Tasks = h.tasks
	opt.DriveLink = h.driveLink
	opt.Mover = h.mover
	if h.story.params.StoredIndex && h.number%2 == 1 {
		opt.Indexes = h.index.boot()
	}
	opt.HeldKeys = h.heldKeys
	opt.Disks = h.mounts
	opt.UploadIdle = 5 * time.Second
	opt.Announced = func(ready bool, reason string) {
		h.ready = ready
		h.reason = reason
	}
	opt.CatalogLoaded = func(c *rules.Catalog, conf func() *raftpb.ConfState) {
		h.catalog = c
		h.conf = conf
	}
	opt.License = signed.DevelopmentSet(h.story.level(), h.story.world.Now())
	opt.Worker = &messages.WorkerRow{
		DiskType: diskTypes[h.number%len(diskTypes)], Host: h.label(),
		Rack: fmt.Sprintf("rack-%d", h.number%2), Address: rt.Address(), Version: "sim", Incarnation: rt.Incarnation(),
	}
	if h.story.params.Nodes >= 7 { // two nodes on each machine, in two datacenters
		opt.Worker.Dc = fmt.Sprintf("dc-%d", (h.number+1)/2%2)
	}
	opt.Settings = h.story.initialSettings()
	opt.Added = nextAdds
	if h.older {
		opt.Knows = priorVersion
		h.story.ranOlder = true
	}
	opt.CapacityBytes = uint64(2+2*(h.number%3)) << 20 // disks of three sizes
	if h.story.params.LargeCatalog {
		opt.SnapshotEveryBytes = actors.DefaultOptions().SnapshotEveryBytes
		opt.CheckpointAfter = rareCheckpointAfter
		opt.CapacityBytes *= 8
	}
	if h.story.params.Nodes > 1 {
		h.story.manyNodes(h, &opt)
	}
	if h.story.params.Alike {
		opt.Worker.DiskType = "ssd"
		opt.Worker.Rack = ""
		opt.Worker.Dc = ""
	}
	if h.tune != nil {
		h.tune(&opt)
	}
	if h.story.params.Erasure {
		opt.Settings.ErasureMinBytes = erasureMinBytes
	}
	h.story.varyOptions(&opt)
	return opt
}

// initialSettings returns the settings with which the cluster is bootstrapped.
func (s *story) initialSettings() *messages.Settings {
	initial := settings.Defaults()
	initial.ScrubBytesPerSecond = 32 << 10 // a copy every second or so
	initial.MergeBelowBytes = 8 << 10
	initial.RebalanceSpread = 0.02
	if s.params.Still {
		initial.AutoRebalance = false
		initial.CompactDeadShare = 0
		initial.MergeBelowBytes = 0
	}
	// Turn off the thresholds at which a disk counts as full or read-only. The disks of a run are never that full by
	// themselves.
	initial.FullUsedShare = 1
	initial.ReadOnlyUsedShare = 1
	if s.limited {
		initial.BackgroundBytesPerSecond = backgroundLimit
	}
	return initial
}

// level returns the licence level with which the cluster is bootstrapped.
func (s *story) level() license.Level { return cmp.Or(s.params.License, license.Enterprise) }

// manyNodes sets the options for a cluster of several nodes.
func (s *story) manyNodes(h *host, opt *actors.Options) {
	opt.Tick = masterHeartbeatInterval / 10
	opt.HeartbeatInterval = cmp.Or(s.params.Heartbeat, heartbeatInterval)
	opt.Failover = !s.params.NoFailover
	join := h.join
	if join == nil {
		join = (*story).joinList
	}
	h.joinFlag = join(s, h)
	opt.Join = h.joinFlag
}

type randomReader struct{ *rand.Rand }

func (r randomReader) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(r.Uint32())
	}
	return len(p), nil
}

// keepUp restarts the node whenever it is down, like a service manager.
func (h *host) keepUp() {
	w := h.story.world
	w.At(50*time.Millisecond, func() {
		switch {
		case h.gone:
			return
		case h.node.Up():
			h.keepUp()
			return
		}
		h.noteHalt()
		w.At(h.story.duration(time.Millisecond, 500*time.Millisecond), func() {
			if !h.node.Up() && !h.gone && !h.awaitsItsIdentity() {
				if h.data != nil {
					// The incarnation on disk can be ahead of the simulator's count, as after a lost data directory.
					h.node.CountStarts(h.data.Dir.Identity().Incarnation)
				}
				h.node.Restart()
			}
			h.keepUp()
		})
	})
}

// awaitsItsIdentity reports whether the node has lost its data directory, and all disks that know its node id are
// unavailable for now. The operator then mounts one of them first, as docs/operations/many-disks.md says. A real node
// that is started earlier becomes a new node with a random id. A simulated node is named after its host, so it would
// get the old id without the old incarnation, which cannot happen in reality.
func (h *host) awaitsItsIdentity() bool {
	if !h.rejoins {
		return false
	}
	if isNew, err := datadir.IsNew(h.node.FS()); err != nil || !isNew {
		return false
	}
	willReturn := false
	for _, d := range h.disks {
		if d.lost || d.identity() == nil {
			continue
		}
		if !d.faulty {
			return false
		}
		willReturn = true
	}
	return willReturn
}

// noteHalt checks why the node halted. Corruption is a violation, because no fault should stop a node that way.
func (h *host) noteHalt() {
	if err := h.node.Halted(); err != nil {
		h.story.count("halted by itself")
		if model.CodeOf(err) == model.CodeCorrupt {
			h.story.violate("%s found its own disk damaged: %v", h.name, err)
		}
	}
}

// holders returns the running hosts that are members of the log according to the master.
func (s *story) holders() []*host {
	m := s.master()
	if m == nil || m.conf == nil {
		return nil
	}
	var out []*host
	for _, h := range s.currentHosts() {
		if h.node.Up() && h.catalog != nil && h.data != nil &&
			logconf.Contains(m.conf(), h.data.Dir.Identity().RaftID) {
			out = append(out, h)
		}
	}
	return out
}

// currentHosts are the hosts that have not been replaced.
func (s *story) currentHosts() []*host {
	return slices.DeleteFunc(slices.Clone(s.hosts), func(h *host) bool { return h.gone })
}

// anyHost draws a host that has not been replaced.
func (s *story) anyHost() *host {
	living := s.currentHosts()
	return living[s.world.Rand().IntN(len(living))]
}

// master is the host of the newest master that any catalog knows, or nil.
func (s *story) master() *host {
	var newest *messages.ClusterRow
	for _, h := range s.currentHosts() {
		if !h.node.Up() || h.catalog == nil {
			continue
		}
		if c := h.catalog.Cluster(); c != nil && (newest == nil || c.Term > newest.Term) {
			newest = c
		}
	}
	return s.hostOf(newest.GetMaster())
}

// masterCatalog returns the catalog of the master, or nil.
func (s *story) masterCatalog() *rules.Catalog {
	if m := s.master(); m != nil {
		return m.catalog
	}
	return nil
}

// hostOf returns the host of a node or a disk, or nil.
func (s *story) hostOf(id string) *host {
	node := messages.NodeOf(id)
	for _, h := range s.hosts {
		if string(h.name) == node {
			return h
		}
	}
	return nil
}

// serving reports whether every host runs and takes requests.
func (s *story) serving() bool {
	return !slices.ContainsFunc(s.currentHosts(), func(h *host) bool { return !h.node.Up() || !h.ready })
}

// formed reports whether n workers are in the catalog, the right number of voters
// has it, and every gateway serves.
func (s *story) formed(n int) bool {
	m := s.master()
	if m == nil || m.catalog == nil || m.conf == nil || !s.serving() {
		return false
	}
	nodes, _ := m.catalog.Workers()
	held := 0
	wanted := s.wantedVoters(n)
	if s.params.NoFailover {
		wanted = min(n, 2)
	}
	for _, h := range s.currentHosts() {
		if h.catalog != nil && h.catalog.Cluster() != nil {
			held++
		}
	}
	conf := m.conf()
	// Outgoing voters exist only during a change of the Raft configuration. A standby is a learner.
	settled := len(conf.VotersOutgoing) == 0 && len(conf.Voters)+len(conf.Learners) >= wanted
	// While the master has yet to move a vote to another rack or to an SSD, the set of voters is not final.
	return len(nodes) >= n && held >= wanted && settled && s.disksListed(m.catalog) && !m.voteMoveDue()
}

// disksListed reports whether the catalog has as many disks of each host as it is started with.
func (s *story) disksListed(c *rules.Catalog) bool {
	return !slices.ContainsFunc(s.currentHosts(), func(h *host) bool {
		row, _ := c.Worker(string(h.name))
		return len(row.GetDisks()) < len(h.mounts)
	})
}

// wantedVoters returns how many of n nodes should hold the log: at most one on each machine, and five, three or all of
// them. Of two, only one votes, and the other is its standby.
func (s *story) wantedVoters(n int) int {
	if s.params.Nodes >= 7 { // two nodes on each machine
		n = (n + 1) / 2
	}
	switch {
	case n >= 5:
		return 5
	case n >= 3:
		return 3
	}
	return n
}

// state describes all hosts, for the text of a violation.
func (s *story) state() string {
	var b strings.Builder
	for _, h := range s.currentHosts() {
		fmt.Fprintf(&b, "%s up=%v ready=%v (%s)", h.name, h.node.Up(), h.ready, h.reason)
		if err := h.node.Halted(); err != nil {
			fmt.Fprintf(&b, " halted: %v", err)
		}
		if h.node.Up() && h.catalog != nil {
			c := h.catalog.Cluster()
			fmt.Fprintf(&b, " applied %d master %s term %d", h.catalog.Applied(), c.GetMaster(), c.GetTerm())
		}
		b.WriteString("; ")
	}
	return b.String()
}

// label returns the host label of a node. Large clusters have two nodes on each machine.
func (h *host) label() string {
	if h.story.params.Nodes >= 7 {
		return fmt.Sprintf("host-%d", (h.number+1)/2)
	}
	return fmt.Sprintf("host-%d", h.number)
}
