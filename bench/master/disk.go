package master

import (
	"cmp"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/messages"
)

// disk is a stub of one disk of a worker.
type disk struct {
	*worker
	id        string
	copies    map[uint64]*messages.VolumeReport // by volume, as a real worker would report them
	loaded    []loadedCopy                      // further copies, by volume
	copying   map[uint64]bool                   // by volume
	busyUntil time.Duration                     // when the last of those is complete
}

func (d *disk) capacity() *messages.CapacityReport {
	free := diskBytes - d.swarm.usedBytes
	return &messages.CapacityReport{
		Disk: d.id, TotalBytes: diskBytes, FreeBytes: free, UsedBytes: d.swarm.usedBytes,
		DiskType: "hdd", AcceptsWrites: true, WritableBytes: free, IoLoad: 0.1, IoLoadKnown: true,
		// As on a real node, the data directory takes no volumes if there are other disks.
		Path: "/mnt/" + d.id, MetadataOnly: d == d.disks[0] && len(d.disks) > 1,
	}
}

// orders handles the messages for a disk's actor.
func (d *disk) orders(sender *actor.PID, e *messages.Envelope) {
	if d.dead {
		return
	}
	switch e.GetType() {
	case reportVolumesName:
		d.send(messages.DiskPath(d.id), sender, d.volumes(decode(e, &messages.ReportVolumes{})))
		// The master's first request starts the periodic reports. Each request says where they go from now on.
		if d.master == nil {
			d.host().StartTimer(time.Duration(d.swarm.world.Rand().Int64N(int64(reportEvery))), d.report)
		}
		d.master = actor.NewPID(sender.Address, messages.CoordinatorPath)
	case openVolumeName:
		m := decode(e, &messages.OpenVolume{})
		d.keep(&messages.VolumeReport{
			Volume: m.Volume, Tier: m.Tier, Generation: m.Generation, ReplicaGen: m.ReplicaGen, End: volumeStart,
			Watermark: volumeStart, Writable: true,
		})
		d.send(messages.DiskPath(d.id), sender, &messages.OpenVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation, Disk: d.id,
		})
	case fenceVolumeName:
		m := decode(e, &messages.FenceVolume{})
		if c := d.copies[m.Volume]; c != nil {
			c.Writable = false
			c.Fenced = true
			c.Sealed = true
		}
		d.send(messages.DiskPath(d.id), sender, &messages.FenceVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation, Disk: d.id,
			// Nothing is written to the volumes that the master opens, so all their copies have the same end and
			// digest.
			Watermark: volumeStart, Digest: []byte("empty"),
		})
	case settleVolumeName:
		d.settle(sender, decode(e, &messages.SettleVolume{}))
	case verifyCopyName:
		m := decode(e, &messages.VerifyCopy{})
		d.useDisk(m.Volume, m.SealedEnd, func() {
			d.send(messages.DiskPath(d.id), sender, &messages.VerifyCopyReply{
				Header: messages.ReplyHeader(m.Header), Volume: m.Volume, ReplicaGen: m.ReplicaGen, Disk: d.id,
			})
		})
	case dropCopyName:
		m := decode(e, &messages.DropCopy{})
		delete(d.copies, m.Volume)
		d.send(messages.DiskPath(d.id), sender, &messages.DropCopyReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, ReplicaGen: m.ReplicaGen, Disk: d.id,
		})
	}
}

// volumes returns the requested copies, or else one page of all copies.
func (d *disk) volumes(req *messages.ReportVolumes) *messages.ReportVolumesReply {
	r := &messages.ReportVolumesReply{
		Header: messages.ReplyHeader(req.Header), Disk: d.id, Incarnation: 1, Capacity: d.capacity(),
	}
	for id, c := range d.copies { // sorted below
		if (len(req.Volumes) == 0 && id > req.After) || slices.Contains(req.Volumes, id) {
			r.Volumes = append(r.Volumes, c)
		}
	}
	// Preloaded copies appear only in the pages of a full report, and not in the reply about named volumes.
	for i := 0; i < len(d.loaded) && len(req.Volumes) == 0; i++ {
		if c := d.loaded[i]; c.volume > req.After {
			r.Volumes = append(r.Volumes, &messages.VolumeReport{
				Volume: c.volume, Tier: 1, Generation: 1, ReplicaGen: c.replicaGen, End: volumeBytes,
				Watermark: volumeBytes, Fenced: true, Sealed: true,
			})
		}
	}
	slices.SortFunc(r.Volumes, func(a, b *messages.VolumeReport) int { return cmp.Compare(a.Volume, b.Volume) })
	r.More = len(r.Volumes) > reportPage
	r.Volumes = r.Volumes[:min(len(r.Volumes), reportPage)]
	return r
}

// settle answers SettleVolume, which orders a disk to make its copy of a sealed volume complete. That takes time only
// if a job, such as repair, has added this disk as a member and it has no copy yet. The stub has no content, so it
// confirms the digest that the master expects.
func (d *disk) settle(sender *actor.PID, m *messages.SettleVolume) {
	done := func() {
		d.keep(&messages.VolumeReport{
			Volume: m.Volume, Tier: m.Tier, Generation: m.Generation, ReplicaGen: m.ReplicaGen, End: m.SealedEnd,
			Watermark: m.SealedEnd, Fenced: true, Sealed: true,
		})
		digest := m.Digest
		if len(digest) == 0 {
			digest = []byte("empty")
		}
		d.send(messages.DiskPath(d.id), sender, &messages.SettleVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation,
			ReplicaGen: m.ReplicaGen, Disk: d.id, End: m.SealedEnd, Digest: digest,
		})
	}
	if m.Job == 0 || d.copies[m.Volume] != nil {
		done()
	} else {
		d.useDisk(m.Volume, m.SealedEnd, done)
	}
}

// useDisk calls done when a copy has been written or read. Copies share copyBytesPerSecond, one after the other. A
// repeated order for the same volume is ignored.
func (d *disk) useDisk(volume, bytes uint64, done func()) {
	if d.copying[volume] {
		return
	}
	d.copying[volume] = true
	now := d.swarm.world.Elapsed()
	d.busyUntil = max(d.busyUntil, now) + time.Duration(bytes)*time.Second/copyBytesPerSecond
	d.host().StartTimer(d.busyUntil-now, func() {
		delete(d.copying, volume)
		done()
	})
}

func (d *disk) keep(copy *messages.VolumeReport) {
	if d.copies == nil {
		d.copies = make(map[uint64]*messages.VolumeReport)
	}
	d.copies[copy.Volume] = copy
}
