package simtest

import (
	"fmt"
	"time"

	"tiercel/actors/runtime/sim"
	"tiercel/messages"
)

// This file checks what a node does about its disks: it reports the bad ones, uses the good ones, and leaves alone
// every directory that is not its disk.

// noteReport records which disks a node reports as bad.
func (o *observer) noteReport(m *messages.WorkerReport) {
	for _, report := range m.Disks {
		if d := o.story.diskOf(report.Disk); d != nil && (report.Missing || report.Failing != "") {
			d.reportedAt = o.story.world.Elapsed()
		}
	}
}

// expectReport checks that a disk that has just broken is reported in time, unless it recovers or its node exits.
func (s *diskSeed) expectReport(d *disk, within time.Duration) {
	node, brokeAt := d.host.node, s.world.Elapsed()
	process := node.Runtime()
	s.world.At(within, func() {
		if !node.Up() || node.Runtime() != process || d.recoveredAt > brokeAt {
			return
		}
		s.count("report checked")
		if d.reportedAt < brokeAt {
			s.violate("the bad disk %s is not reported within %v", d.id(), within)
		}
	})
}

// checkDiskStates waits until the catalog has the true state of each disk.
func (s *story) checkDiskStates() {
	for end := s.world.Elapsed() + 5*time.Minute; ; s.world.Run(time.Second) {
		problem := s.wrongDiskState()
		if problem == "" {
			return
		}
		if s.world.Elapsed() > end {
			s.violate("the catalog has a wrong state of a disk: %s", problem)
			return
		}
	}
}

func (s *story) wrongDiskState() string {
	c := s.catalogAt(0)
	if c == nil {
		return "no node has a catalog"
	}
	for _, h := range s.currentHosts() {
		worker, _ := c.Worker(string(h.name))
		for _, d := range h.disks {
			var row *messages.DiskRow
			if d.id() != "" {
				row = worker.Disk(d.id())
			}
			healthy := row != nil && row.State == messages.DiskState_DISK_HEALTHY
			switch {
			case d.faulty && healthy:
				return fmt.Sprintf("%s is broken: %v", d.id(), row)
			case d.faulty, row == nil && !d.serves() && !h.hasFlagFor(d.path): // its addition was lost or interrupted
			case !healthy || row.Path != d.path || (!d.serves() && !worker.ForDisk(row).Draining):
				return fmt.Sprintf("%q works at %s of %s: %v", d.id(), d.path, h.name, worker.GetDisks())
			}
		}
	}
	return ""
}

// refusedDirectory is a directory that its node must not change.
type refusedDirectory struct {
	*sim.Disk
	what      string
	mutations int // when it was put there
}

// checkUntouched checks that nothing was written to a refused directory, and no volume to a data directory that has
// only metadata.
func (s *diskSeed) checkUntouched() {
	refused := s.refused
	for _, h := range s.currentHosts() {
		for _, m := range h.mounts {
			refused = append(refused, refusedDirectory{h.node.Directory(m.Path), "a bare mount point", 0})
		}
		if states := h.data.Volumes.States(); len(h.mounts) > 0 && len(states) > 0 {
			s.violate("%s has disks, and volumes in its data directory: %v", h.name, states)
		}
	}
	for _, r := range refused {
		if r.FS().Mutations() != r.mutations {
			s.violate("a node has written to %s: %v", r.what, r.FS().Names())
		}
	}
}
