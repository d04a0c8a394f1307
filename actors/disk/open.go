package disk

import (
	"fmt"
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

// openVolume creates a copy or reopens it at a new generation. The first member is the primary. A repeated order for a
// volume that is still open succeeds.
func (d *Disk) openVolume(ctx *runtime.Context, to *actor.PID, m *messages.OpenVolume) {
	if o := d.open[m.Volume]; o != nil && o.generation >= m.Generation {
		reply := d.openReply(ctx, m, nil)
		reply.Generation = o.generation
		if !o.writable || o.generation != m.Generation {
			reply.Error = messages.FromError(model.Errorf(model.CodeVolumeSealed, "open volume",
				"volume %d was open at generation %d and is not any more", m.Volume, o.generation))
		}
		ctx.Send(to, reply)
		return
	}
	if o := d.opening[m.Volume]; o != nil && o.req.Generation == m.Generation {
		// A retry; the reply follows when the volume is open.
		o.to = to
		o.req = m
		return
	}
	volumes := d.cfg.Volumes
	o := &opening{to, m}
	disk := d.cfg.ID
	d.opening[m.Volume] = o
	d.atDisk(ctx, volumes.Steps.Append(model.VolumeID(m.Volume), func() any {
		writer, err := openWriter(volumes, m, disk)
		return &volumeOpened{opening: o, writer: writer, err: err}
	}))
}

func (d *Disk) openReply(ctx *runtime.Context, m *messages.OpenVolume, err error) *messages.OpenVolumeReply {
	return &messages.OpenVolumeReply{
		Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation,
		Disk: d.cfg.ID, Error: messages.FromError(err),
	}
}

func openWriter(volumes *volume.Store, m *messages.OpenVolume, disk string) (*volume.Writer, error) {
	id := model.VolumeID(m.Volume)
	fragment := model.Fragment{Scheme: model.Scheme(m.Erasure)}
	if fragment.Scheme.Coded() {
		// The position of a disk among the members is the number of the fragment that it stores.
		if fragment.Index = slices.Index(m.Members, disk); len(m.Members) != fragment.Scheme.Fragments() {
			return nil, model.Errorf(model.CodeInvalidArgument, "open volume",
				"volume %d has %d members for the scheme %s", id, len(m.Members), fragment.Scheme)
		}
	}
	// The order is for a new volume (Start is 0), but another copy with records already has its id.
	if state, here := volumes.State(id); here && m.Start == 0 && m.Generation <= state.Generation &&
		m.ReplicaGen != state.ReplicaGen && state.End > volume.DataStart {
		// A log never reuses a volume id, so the local copy belongs to a log that the cluster has lost.
		if _, err := volumes.Fence(id); err != nil {
			return nil, err
		}
		if err := volumes.SetAside(id, state.ReplicaGen,
			"the cluster has given its number to a new volume"); err != nil {
			return nil, err
		}
	}
	// Start is the offset at which the appends of this generation begin. An existing copy is cut there, and Reopen
	// refuses it unless the order has a higher generation.
	if m.Start == 0 && !volumes.Has(id) {
		return volumes.Create(model.Tier(m.Tier), id, m.Generation, m.ReplicaGen, fragment)
	}
	return volumes.Reopen(id, m.Generation, m.ReplicaGen, max(m.Start, volume.DataStart))
}

func (d *Disk) onOpened(ctx *runtime.Context, m *volumeOpened) {
	if d.opening[m.req.Volume] == m.opening {
		delete(d.opening, m.req.Volume)
	}
	state, here := d.cfg.Volumes.State(model.VolumeID(m.req.Volume)) // a later order may have fenced or dropped it
	writable := m.err == nil && here && !state.Fenced
	// The orders of two generations can overlap. The older one must not replace the actor of the newer one.
	if o := d.open[m.req.Volume]; writable && (o == nil || o.generation < m.req.Generation) {
		d.spawnVolume(ctx, m)
	}
	d.noteDisk(ctx, m.req.Volume, m.err)
	ctx.Send(m.to, d.openReply(ctx, m.req, m.err))
}

// Volumes must be small relative to their disk, so that rebalancing can even out disks. The minimum size keeps their
// number low.
const (
	volumesPerDisk  = 64
	leastFullVolume = 64 << 20
)

// maxVolumeBytes is the length at which a volume of this disk is full.
func (d *Disk) maxVolumeBytes() uint64 {
	total := d.capacity.GetTotalBytes()
	if total == 0 {
		return d.cfg.MaxVolumeBytes
	}
	return min(d.cfg.MaxVolumeBytes, max(leastFullVolume, total/volumesPerDisk))
}

func (d *Disk) onVolumeFilled(ctx *runtime.Context, m *messages.VolumeFilled) {
	if o := d.open[m.Volume]; o != nil && o.generation == m.Generation {
		o.full = true
		ctx.Send(d.master, m)
	}
}

func (d *Disk) spawnVolume(ctx *runtime.Context, m *volumeOpened) {
	d.closeVolume(ctx, m.req.Volume)
	self := ctx.Self()
	writer := m.writer
	req := m.req
	disk := d.cfg.ID
	name := stream{req.Volume, req.Generation}.name()
	v := &openVolume{
		generation: req.Generation, writable: true, shared: &shared{busyNs: &d.load.volumesNs, syncs: &d.syncs},
	}
	lives := 0
	timeout := d.cfg.AppendTimeout
	maxBytes := d.maxVolumeBytes()
	members := req.Members
	if len(members) == 0 {
		members = []string{disk}
	}
	if members[0] == disk {
		v.followers = members[1:]
	}
	rt := ctx.Runtime()
	path := self.Id
	device := d.cfg.Device
	budget := d.cfg.Budget
	v.pid = ctx.Spawn(name, func() runtime.Actor {
		lives++
		vol := &Volume{
			disk: self, writer: writer, id: req.Volume, generation: req.Generation, tier: model.Tier(req.Tier),
			self: disk, primary: members[0], lone: len(members) == 1, ackTimeout: timeout, next: writer.End(),
			maxBytes: maxBytes, shared: v.shared, device: device, scheme: model.Scheme(req.Erasure), budget: budget,
		}
		for _, other := range v.followers {
			vol.followers = append(vol.followers, &follower{
				disk: other, pid: runtime.VolumeActor(rt, other, req.Volume, req.Generation),
				pipeline: rt.Local(path + "/" + pipelineName(other)), watermark: vol.next,
			})
		}
		// The producer runs again when the actor restarts. The outcome of its writes in flight is unknown then, so the
		// new instance takes no appends.
		if lives > 1 {
			vol.stopped = "the volume actor failed"
		}
		return vol
	})
	d.open[m.req.Volume] = v
	d.reconcilePipelines(ctx)
}

// name returns the name of the volume's actor, which is the same on all members.
func (s stream) name() string { return fmt.Sprintf("volume/%d.%d", s.volume, s.generation) }

// closeVolume stops the actor of a volume, if it has one.
func (d *Disk) closeVolume(ctx *runtime.Context, id uint64) {
	if o := d.open[id]; o != nil {
		ctx.Stop(o.pid)
		delete(d.open, id)
	}
}
