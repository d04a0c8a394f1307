package simtest

import (
	"fmt"
	"math/rand/v2"
	"time"

	"tiercel/actors/runtime/sim"
	"tiercel/actors/worker"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// smallestDisk is the least room for volumes on a disk of a seed.
const smallestDisk = 2 << 20

// diskModel describes a mounted disk.
type diskModel struct {
	diskType     string
	roomBytes    int64 // for the node's files; 0: unlimited
	foreignBytes int64 // used outside of the node's directory, in addition to roomBytes
	bandwidth    int64 // bytes per second; 0: unlimited
	seek         time.Duration
}

// drawModel returns a disk of one to ten times leastBytes. A third of the disks are partly filled.
func drawModel(random *rand.Rand, leastBytes int64) diskModel {
	m := [...]diskModel{
		{diskType: "nvme"},
		{diskType: "ssd", bandwidth: 64 << 20},
		{diskType: "hdd", bandwidth: 16 << 20, seek: time.Duration(1+random.IntN(4)) * time.Millisecond},
	}[random.IntN(3)]
	m.bandwidth >>= random.IntN(3)
	m.roomBytes = leastBytes * [...]int64{1, 1, 2, 3, 5, 10}[random.IntN(6)]
	if random.IntN(3) == 0 {
		// Others take only from the space above leastBytes, so that the node keeps at least that much.
		m.foreignBytes = random.Int64N((m.roomBytes-leastBytes)*3/4 + 1)
		m.roomBytes -= m.foreignBytes
	}
	return m
}

// drawDisks returns the disks of a new host. Each host has its own random stream.
func (h *host) drawDisks(leastBytes int64) (models []diskModel) {
	p := h.story.params
	if !p.Hardware {
		for range p.Disks {
			models = append(models, diskModel{diskType: "ssd", roomBytes: 2 * leastBytes})
		}
		return models
	}
	random := rand.New(rand.NewPCG(p.Seed, 0x6469736b<<8+uint64(h.number)))
	// A host that draws no disk keeps its volumes in its data directory.
	for range max(p.Disks, random.IntN(5)) {
		models = append(models, drawModel(random, leastBytes))
	}
	return models
}

// start boots a new machine with a data directory and empty disks.
func (h *host) start(dataDir *vfs.MemFS, models []diskModel) {
	s := h.story
	for i, m := range models {
		h.mounts = append(h.mounts, worker.Mount{Path: mountPath(i), DiskType: m.diskType})
	}
	s.hosts = append(s.hosts, h)
	h.node = s.world.AddNodeAt(s.freshAddress(), h.name, dataDir, 1, h.boot)
	for i, m := range models { // no actor has run yet
		h.install(mountPath(i), m)
	}
}

func mountPath(i int) string { return fmt.Sprint("/mnt/", i) }

// install mounts an empty disk. It does not tell the node.
func (h *host) install(path string, m diskModel) *disk {
	d := &disk{diskModel: m, host: h, path: path}
	d.load(vfs.NewMemFS(h.story.params.Seed + uint64(len(h.disks))))
	h.disks = append(h.disks, d)
	d.putBack()
	return d
}

// load gives the disk a new device with this content. It is not mounted.
func (d *disk) load(content *vfs.MemFS) {
	content.SetCapacity(d.roomBytes)
	d.Disk = d.host.node.NewDisk(content)
	d.SetBandwidth(d.bandwidth)
	d.SetSeekTime(d.seek)
}

// wrapMount returns the file system that the host's process gets for a device.
func (h *host) wrapMount(device *sim.Disk, fs vfs.FS) vfs.FS {
	for _, d := range h.disks {
		if d.Disk != device {
			continue
		}
		fs = sharedDisk{fs, d.foreignBytes}
		// checkAcknowledged needs this, because a reopened disk may report an older watermark.
		d.openedAt = h.story.world.Elapsed()
		if h.observeDisk != nil {
			fs = h.observeDisk(d, fs)
		}
	}
	return fs
}

// sharedDisk is a file system of which others use a part.
type sharedDisk struct {
	vfs.FS
	foreignBytes int64
}

// Usage implements vfs.FS. The foreign bytes add to the total but not to the free space, so they appear as used.
func (d sharedDisk) Usage() (total, free int64, err error) {
	total, free, err = d.FS.Usage()
	return total + d.foreignBytes, free, err
}

// scheduleGrowth lets a host and up to two disks join during a run with drawn hardware and faults.
func (s *story) scheduleGrowth(horizon time.Duration) {
	if !s.params.Hardware || s.params.FaultCount == 0 {
		return
	}
	random := rand.New(rand.NewPCG(s.params.Seed, 0x67726f77))
	later := func(f func()) {
		s.world.At(time.Duration(random.Int64N(int64(horizon))), func() {
			if s.world.Elapsed() >= s.noFaultsUntil {
				f()
			}
		})
	}
	if s.params.Nodes > 1 && random.IntN(3) == 0 {
		later(s.enlarge)
	}
	for range random.IntN(3) {
		later(func() { s.anyHost().addDisk(drawModel(random, smallestDisk)) })
	}
}

// addDisk mounts an empty disk at a new path, and asks the running node to use it. The request may be lost.
func (h *host) addDisk(m diskModel) *disk {
	s := h.story
	d := h.install(mountPath(len(h.disks)), m)
	s.sendTo(h, messages.WorkerPath, &messages.AddDisk{Header: s.header(), Path: d.path, DiskType: m.diskType})
	s.count("disk added")
	return d
}
