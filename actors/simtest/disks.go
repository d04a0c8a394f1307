package simtest

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"syscall"
	"time"

	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// disk is a host's data directory, or one of its mounted disks.
type disk struct {
	*sim.Disk
	diskModel
	host      *host
	path      string            // empty for the data directory
	knownID   string            // caches id
	label     *datadir.DiskFile // caches identity
	labelText []byte

	// World times at which a process last opened it, last reported it as bad, and at which it was last remounted.
	openedAt, reportedAt, recoveredAt time.Duration

	faulty   bool // its calls may fail now, or it is not mounted
	lost     bool // it will never be readable again
	tampered bool // a fault has taken durable bytes from it
}

// errUnavailable is the result of a checker's read from a disk that is gone, faulty or not open.
var errUnavailable = errors.New("the disk is unavailable")

// dataDir returns the disk of the data directory.
func (h *host) dataDir() *disk {
	if h.own.Disk == nil {
		h.own = disk{Disk: h.story.world.Node(h.name).DataDisk(), host: h, knownID: string(h.name)}
	}
	return &h.own
}

// allDisks returns the data directory, and the other disks that are not lost.
func (h *host) allDisks() []*disk {
	return slices.DeleteFunc(append([]*disk{h.dataDir()}, h.disks...), func(d *disk) bool { return d.lost })
}

// openOffline implements recovery.OpenPath.
func (h *host) openOffline(path string) (vfs.FS, error) {
	for _, d := range h.disks {
		if !d.faulty && h.node.DiskAt(path) == d.Disk {
			return d.FS(), nil
		}
	}
	return nil, errUnavailable
}

// contentDisks returns those of allDisks that take volumes. The data directory, which is the first, takes them only on
// a host without --disk flags.
func (h *host) contentDisks() []*disk { return h.allDisks()[min(1, len(h.mounts)):] }

// currentDisks returns allDisks of all current hosts.
func (s *story) currentDisks() (all []*disk) {
	for _, h := range s.currentHosts() {
		all = append(all, h.allDisks()...)
	}
	return all
}

// drawDisk draws one of the disks, or returns nil if there is none.
func (s *story) drawDisk(disks []*disk) *disk {
	switch len(disks) {
	case 0:
		return nil
	case 1:
		return disks[0]
	}
	return disks[s.world.Rand().IntN(len(disks))]
}

// anyDisk draws the data directory or another disk.
func (h *host) anyDisk() *disk { return h.story.drawDisk(h.allDisks()) }

// diskOf returns the disk with an id, or nil.
func (s *story) diskOf(id string) *disk {
	h := s.hostOf(id)
	if h == nil {
		return nil
	}
	if id == string(h.name) {
		return h.dataDir()
	}
	for _, d := range h.disks {
		if d.id() == id {
			return d
		}
	}
	return nil
}

// identity returns the content of disk.yaml, or nil.
func (d *disk) identity() *datadir.DiskFile {
	text, _ := vfs.ReadFile(d.FS(), "disk.yaml", math.MaxInt32)
	if !bytes.Equal(text, d.labelText) {
		content, _ := datadir.ExamineDisk(d.FS())
		d.label = content.Disk
		d.labelText = text
	}
	return d.label
}

// id returns the disk's id, or "" until this node has formatted or adopted it: the id of another node does not count. A
// power loss can undo a disk.yaml that is not durable yet, and the disk then gets another id, so only a durable one is
// cached.
func (d *disk) id() string {
	if d.knownID != "" || d.identity() == nil || messages.NodeOf(d.label.DiskID) != string(d.host.name) {
		return d.knownID
	}
	if d.FS().DurableBytes("disk.yaml") > 0 {
		d.knownID = d.label.DiskID
	}
	return d.label.DiskID
}

// gone reports whether the disk's content will never come back. d may be nil.
func (d *disk) gone() bool { return d == nil || d.lost || d.host.gone }

// volumes returns the store that the host's latest process has open on the disk, or nil.
func (d *disk) volumes() *volume.Store {
	if d == nil || d.lost || d.host.data == nil {
		return nil
	}
	if open := d.host.data.Disks.Get(d.id()); open != nil {
		return open.Store
	}
	return nil
}

// serves reports whether a running process has the disk open, and the disk works.
func (d *disk) serves() bool { return !d.gone() && !d.faulty && d.host.node.Up() && d.volumes() != nil }

// copyOf returns the state of the disk's copy of a volume, if the disk is open and has one.
func (d *disk) copyOf(id uint64) (state volume.State, here bool) {
	if store := d.volumes(); store != nil {
		return store.State(model.VolumeID(id))
	}
	return state, false
}

// durableEnd returns how many bytes of a volume the disk would keep in a power loss.
func (d *disk) durableEnd(id uint64) (end uint64) {
	// The file is in the directory of its tier, which the caller does not know.
	for _, tier := range model.Tiers {
		end = max(end, uint64(d.FS().DurableBytes(fmt.Sprintf("volumes/t%d/%d.vol", tier, id))))
	}
	return end
}

// fail makes the calls fail that match a rule, until putBack.
func (d *disk) fail(rule vfs.FaultRule) {
	d.faulty = true
	d.Fail(rule)
}

// unmount leaves a bare mount point. Open files stay usable.
func (d *disk) unmount() {
	d.faulty = true
	if d.host.node.DiskAt(d.path) == d.Disk {
		d.host.node.Unmount(d.path)
	}
}

// pullOut unmounts the disk, and makes all calls fail.
func (d *disk) pullOut() {
	d.fail(vfs.FaultRule{Err: syscall.ENODEV})
	d.unmount()
}

// putBack ends the disk's errors, and mounts it at its path.
func (d *disk) putBack() {
	d.faulty = false
	d.recoveredAt = d.host.story.world.Elapsed()
	d.Recover()
	d.host.node.Mount(d.path, d.Disk)
}

// replace destroys the disk, and returns an empty one that is mounted in its place.
func (d *disk) replace() *disk {
	d.destroy()
	d.unmount()
	return d.host.install(d.path, d.diskModel)
}

// destroy makes all calls fail permanently.
func (d *disk) destroy() {
	if !d.lost {
		d.noteOnlyCopies()
	}
	d.lost = true
	d.fail(vfs.FaultRule{})
}

// noteOnlyCopies records the volumes that may lose content with this disk, because no other copy was promised yet.
func (d *disk) noteOnlyCopies() {
	s := d.host.story
	for _, h := range s.currentHosts() {
		if h.catalog == nil || !h.node.Up() {
			continue
		}
		for _, row := range h.catalog.Volumes() {
			// The writes to a coded volume wait for all members, so one disk never has the only promised copy.
			if row.MemberOn(d.id()) == nil || row.Scheme().Coded() {
				continue
			}
			safe := false
			for i, m := range row.Members {
				if other := s.diskOf(m.Disk); !other.gone() && other.host != d.host {
					// Another host has the content if its copy of the sealed volume is verified, or if the writes had
					// to wait for it. They did for the primary (member 0), and in tier 1 for all members, but not for
					// one that a job has added later. Absent marks a member that has reported no copy after a recovery.
					safe = safe || (m.Verified && row.State != messages.VolumeState_OPEN) ||
						(m.Job == 0 && !m.Absent && (i == 0 || syncsAllMembers(row)))
				}
			}
			s.unprotected[row.Id] = s.unprotected[row.Id] || !safe
		}
	}
}
