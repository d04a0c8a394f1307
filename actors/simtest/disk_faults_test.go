package simtest

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"tiercel/actors"
	"tiercel/actors/worker"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const (
	diskHeartbeat = time.Second
	reportWithin  = 3 * diskHeartbeat
)

// diskSeed is a run with faults of single disks. Only the disks of one host lose content or stay broken, which every
// tier with several copies survives. Any disk may fail for a while.
type diskSeed struct {
	*story
	victim  *host
	busy    []*disk // have a fault that has not ended
	refused []refusedDirectory
}

func (s *diskSeed) faults() []Fault {
	fault := func(name string, do func()) Fault {
		return Fault{name, true, func(run *story) {
			if s.story = run; s.victim == nil {
				s.victim = run.anyHost()
			}
			do()
		}}
	}
	ofDisk := func(name string, host func() *host, do func(*disk)) Fault {
		return fault(name, func() {
			if d := s.takeDisk(host()); d != nil {
				d.host.node.Runtime().Log().Info("injected fault", "fault", name, "disk", d.id())
				do(d)
			}
		})
	}
	victim, anyHost := func() *host { return s.victim }, func() *host { return s.anyHost() }
	return []Fault{
		ofDisk("disk dies", victim, s.kill),
		ofDisk("disk is replaced while it works", victim, s.replaceDisk),
		ofDisk("disk becomes read-only", victim, s.makeReadOnly),
		ofDisk("disk returns with old content", victim, s.rollBack),
		ofDisk("files are emptied", victim, func(d *disk) { s.tamper(d, emptyFile) }),
		ofDisk("files are removed", victim, func(d *disk) { s.tamper(d, (*vfs.MemFS).Remove) }),
		ofDisk("some calls fail", anyHost, s.failSome),
		ofDisk("all calls fail", anyHost, func(d *disk) { d.fail(vfs.FaultRule{}); s.outage(d) }),
		ofDisk("disk vanishes", anyHost, func(d *disk) { d.pullOut(); s.outage(d) }),
		ofDisk("disk is unmounted", anyHost, func(d *disk) { d.unmount(); s.outage(d) }),
		ofDisk("node starts without a disk", anyHost, func(d *disk) {
			s.crash(d.host, true)
			d.unmount()
			s.outage(d)
		}),
		ofDisk("wrong disk is mounted", anyHost, s.mountWrong),
		ofDisk("one disk hangs", anyHost, s.hang),
		ofDisk("disks swap their mount points", anyHost, s.swap),
		ofDisk("disk is drained", anyHost, s.drainDisk),
		fault("data directory is lost", s.loseDataDir),
		fault("power loss in the middle of a disk operation", func() { s.crashWithin(true) }),
		fault("master killed", func() { s.crash(s.masterOrAny(), false) }),
		fault("host with bad disks killed", func() { s.crash(s.victim, false) }),
	}
}

// takeDisk reserves a working disk of a host for a fault, or returns nil. Of two that it draws, it takes the fuller.
func (s *diskSeed) takeDisk(h *host) *disk {
	free := slices.DeleteFunc(h.contentDisks(), func(d *disk) bool {
		return !d.serves() || slices.Contains(s.busy, d)
	})
	d, other := s.drawDisk(free), s.drawDisk(free)
	if d == nil {
		return nil
	}
	if other.volumes().Bytes() > d.volumes().Bytes() {
		d = other
	}
	s.busy = append(s.busy, d)
	return d
}

func (s *diskSeed) release(d *disk) {
	s.busy = slices.DeleteFunc(s.busy, func(other *disk) bool { return other == d })
}

// later calls f within twelve seconds, and then ends the fault of a disk.
func (s *diskSeed) later(d *disk, f func()) {
	s.world.At(s.duration(time.Millisecond, 12*time.Second>>s.world.Rand().IntN(3)), func() {
		f()
		s.release(d)
	})
}

// outage expects the report of a disk that has just become unusable, and puts it back later.
func (s *diskSeed) outage(d *disk) {
	s.expectReport(d, reportWithin)
	s.later(d, d.putBack)
}

func (s *diskSeed) kill(d *disk) {
	d.destroy()
	s.expectReport(d, reportWithin)
	s.later(d, func() {
		if s.world.Rand().IntN(2) == 0 {
			s.replaceDisk(d)
		}
	})
}

func (h *host) hasWorkingDisk() bool {
	return slices.ContainsFunc(h.disks, func(d *disk) bool { return !d.faulty && h.hasFlagFor(d.path) })
}

// hasFlagFor reports whether the node is started with a disk at path.
func (h *host) hasFlagFor(path string) bool {
	return slices.ContainsFunc(h.mounts, func(m worker.Mount) bool { return m.Path == path })
}

func (s *diskSeed) replaceDisk(d *disk) {
	d.replace()
	s.release(d)
	s.count("disk replaced")
}

// makeReadOnly never ends, so the check of the copies requires that all content leaves the disk, even that of tier 3.
func (s *diskSeed) makeReadOnly(d *disk) {
	for _, state := range d.volumes().States() {
		if state.Tier == model.TierRebuildable {
			s.count("tier 3 on a read-only disk")
		}
	}
	d.fail(vfs.FaultRule{Op: vfs.FaultMutate, Err: syscall.EROFS})
	s.expectReport(d, reportWithin)
	s.release(d)
}

func (s *diskSeed) failSome(d *disk) {
	ops := []vfs.FaultOp{vfs.FaultAny, vfs.FaultAny, vfs.FaultRead, vfs.FaultWrite, vfs.FaultSync, vfs.FaultRename}
	d.fail(vfs.FaultRule{Op: ops[s.world.Rand().IntN(len(ops))], Share: 0.05 + s.world.Rand().Float64()/2})
	s.later(d, d.putBack)
}

// hang may outlast three default heartbeats. Shorter ones do not apply, because a busy disk is silent for seconds, too.
func (s *diskSeed) hang(d *disk) {
	span, limit := s.duration(time.Second, 12*time.Second), 3*actors.DefaultOptions().HeartbeatInterval
	if s.world.Rand().IntN(2) == 0 {
		span += limit
		s.expectReport(d, limit)
	}
	d.Hang(span)
	s.world.At(span, func() { s.release(d) })
}

// rollBack takes a snapshot of the disk, and later mounts it in the disk's place.
func (s *diskSeed) rollBack(d *disk) {
	old := d.FS().Copy()
	s.world.At(s.duration(100*time.Millisecond, 4*time.Second), func() {
		d.noteOnlyCopies()
		d.tampered = true
		d.pullOut()
		s.later(d, func() {
			d.load(old)
			d.putBack()
			s.count("old content mounted")
		})
	})
}

// tamper harms all files of the disk's volumes, or a random half.
func (s *diskSeed) tamper(d *disk, harm func(*vfs.MemFS, string) error) {
	d.noteOnlyCopies()
	d.tampered = true
	all := s.world.Rand().IntN(2) == 0
	for _, name := range d.FS().Names() {
		if strings.HasPrefix(name, "volumes/") && (all || s.world.Rand().IntN(2) == 0) && harm(d.FS(), name) == nil {
			s.count("file tampered with")
		}
	}
	s.world.At(reportWithin, func() { s.release(d) })
}

func emptyFile(fs *vfs.MemFS, name string) error {
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(0), f.Sync(), f.Close())
}

// mountWrong mounts foreign files, or the clone of another node's disk, in the place of a disk for a while.
func (s *diskSeed) mountWrong(d *disk) {
	content, what := vfs.NewMemFS(1), "a disk with foreign files"
	if other := s.drawDisk(s.anyHost().contentDisks()); other.serves() && other.host != d.host {
		content, what = other.FS().Copy(), "the clone of another node's disk"
	} else if err := content.MkdirAll("photos"); err != nil {
		panic(err)
	}
	wrong := d.host.node.NewDisk(content)
	s.refused = append(s.refused, refusedDirectory{wrong, what, content.Mutations()})
	d.pullOut()
	d.host.node.Mount(d.path, wrong)
	s.outage(d)
}

// swap restarts a node with two of its disks at each other's paths.
func (s *diskSeed) swap(a *disk) {
	if b := s.takeDisk(a.host); b != nil {
		s.crash(a.host, false)
		a.unmount()
		b.unmount()
		a.path, b.path = b.path, a.path
		a.putBack()
		b.putBack()
		s.release(b)
		s.count("mount points swapped")
	}
	s.release(a)
}

func (s *diskSeed) drainDisk(d *disk) {
	s.sendRequest(&messages.DrainWorker{Header: s.header(), Node: string(d.host.name), Disk: d.id()})
	s.release(d) // it may fail during the drain
}

// loseDataDir restarts the victim with an empty data directory, once, if the other voters have a majority.
func (s *diskSeed) loseDataDir() {
	h := s.victim
	if h.rejoins || !s.formed(len(s.hosts)) || !slices.ContainsFunc(h.disks, (*disk).serves) || !s.survivesWithout(h) {
		return
	}
	s.crash(h, false)
	h.node.ReplaceDisk(vfs.NewMemFS(s.params.Seed), h.node.Incarnation())
	h.index.close()
	h.rejoins, h.epoch, h.index = true, model.Epoch{}, storedIndex{}
	s.count("data directory replaced")
}

// endFaults waits until the temporary faults have ended, and cancels the drains.
func (s *diskSeed) endFaults() {
	s.world.RunUntil(func() bool { return len(s.busy) == 0 }, time.Minute)
	if h := s.victim; h != nil && !h.hasWorkingDisk() { // its host must be able to take copies
		h.mounts = append(h.mounts, worker.Mount{Path: mountPath(len(h.disks)), DiskType: "ssd"})
		h.install(mountPath(len(h.disks)), diskModel{roomBytes: smallestDisk})
		s.crash(h, false)
	}
	s.world.RunUntil(s.serving, time.Minute)
	s.keepCancellingDrains()
}

// keepCancellingDrains repeats itself, because the request for a drain may still be on its way.
func (s *diskSeed) keepCancellingDrains() {
	s.world.At(2*time.Second, s.keepCancellingDrains)
	c := s.catalogAt(0)
	if c == nil {
		return
	}
	ids, rows := messages.DisksOf(c.Workers())
	for i, id := range ids {
		if rows[i].Draining {
			s.sendRequest(&messages.DrainWorker{Header: s.header(), Node: messages.NodeOf(id), Disk: id, Cancel: true})
		}
	}
}
