package disk

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// order is a command of a master that waits until its epoch is durable.
type order struct {
	from *actor.PID
	m    messages.Headed
}

const maxOrders = 10_000

// raiseAttempt is an attempt to make a higher epoch durable.
type raiseAttempt struct {
	epoch  model.Epoch
	onNode bool // in the data directory, because the disk cannot store it
}

type raised struct {
	*raiseAttempt
	err error
}

func epochOf(order messages.Headed) model.Epoch {
	return model.Epoch{Generation: order.GetHeader().GetEpochGeneration(), Term: order.GetHeader().GetEpochTerm()}
}

// followNodeEpoch makes the data directory accept an epoch that a content disk has stored in it.
func (d *Disk) followNodeEpoch() {
	if d.isDataDir() && d.epoch.Less(d.cfg.NodeEpoch()) {
		d.epoch = d.cfg.NodeEpoch()
	}
}

// onOrder executes an order of the highest epoch seen. A higher epoch is made durable first, so that older masters are
// still refused after a restart. Meanwhile even orders of the current epoch wait, and are checked again afterwards.
func (d *Disk) onOrder(ctx *runtime.Context, o order) {
	d.followNodeEpoch()
	epoch := epochOf(o.m)
	// Reports do not wait for the epoch: a new master must learn that the disk is too full or broken to store it.
	if !epoch.Less(d.masterEpoch) {
		d.master = actor.NewPID(o.from.GetAddress(), d.cfg.CoordinatorPath)
		d.masterEpoch = epoch
	}
	switch {
	case epoch.Less(d.epoch):
		d.refuse(ctx, o,
			model.Errorf(model.CodeStaleEpoch, "accept order",
				"this disk has accepted epoch %v; %v is outdated", d.epoch, epoch))
	case epoch == d.epoch && !d.raising:
		d.execute(ctx, o)
	case len(d.orders) >= maxOrders:
		d.refuse(ctx, o,
			model.Errorf(model.CodeOverloaded, "accept order", "%d commands of masters wait", len(d.orders)))
	default:
		d.orders = append(d.orders, o)
		d.raise(ctx, epoch)
	}
}

func (d *Disk) raise(ctx *runtime.Context, epoch model.Epoch) {
	if d.raising {
		return
	}
	d.raising = true
	d.lastRaise = &raiseAttempt{epoch: epoch}
	if d.health.failing() != "" && d.raiseOnNode(ctx) {
		return
	}
	raise := d.cfg.RaiseEpoch
	attempt := d.lastRaise
	d.atDisk(ctx, func() any { return &raised{attempt, raise(epoch)} })
}

// raiseOnNode moves a pending attempt to the data directory, so that a new master can rescue the copies of a failed
// disk. It reports whether it did.
func (d *Disk) raiseOnNode(ctx *runtime.Context) bool {
	if !d.raising || d.lastRaise.onNode || d.isDataDir() {
		return false
	}
	raise := d.cfg.RaiseNodeEpoch
	attempt := &raiseAttempt{epoch: d.lastRaise.epoch, onNode: true}
	d.lastRaise = attempt
	ctx.Offload(func() any { return &raised{attempt, raise(attempt.epoch)} })
	return true
}

func (d *Disk) onRaised(ctx *runtime.Context, m *raised) {
	// Ignore an attempt that raiseOnNode has replaced. If the disk has failed, try the data directory before giving up.
	if m.raiseAttempt != d.lastRaise || (m.err != nil && d.raiseOnNode(ctx)) {
		return
	}
	d.raising = false
	orders := d.orders
	d.orders = nil
	if m.err != nil {
		ctx.Log().Error("a new master's epoch cannot be made durable, so its commands are not accepted yet",
			"epoch", m.epoch.String(), "error", m.err)
		for _, o := range orders {
			d.refuse(ctx, o, m.err)
		}
		return
	}
	if d.epoch.Less(m.epoch) {
		d.epoch = m.epoch
	}
	for _, o := range orders {
		d.onOrder(ctx, o) // checks again: an even higher epoch may have arrived meanwhile
		// The limits of the node must count this order before the next one is checked against them.
		d.account(o.m)
	}
}

// rejection returns why the disk cannot execute an order now, or nil.
func (d *Disk) rejection(m messages.Headed) error {
	switch m.(type) {
	// A hang does not reject these here. The first two are answered from memory, and fenceVolume stops the appends
	// before it checks for a hang itself.
	case *messages.ReportVolumes, *messages.ScrubCopies, *messages.FenceVolume:
		return nil
	case *messages.OpenVolume, *messages.SettleVolume:
		if d.cfg.MetadataOnly {
			return model.Errorf(model.CodeUnavailable, "accept order", "the data directory of %s takes no volumes",
				d.cfg.ID).With(model.DetailReason, model.ReasonAbsent)
		}
	}
	return d.hangError()
}

func (d *Disk) execute(ctx *runtime.Context, o order) {
	if err := d.rejection(o.m); err != nil {
		d.refuse(ctx, o, err)
		return
	}
	switch m := o.m.(type) {
	case *messages.ReportVolumes:
		d.reportVolumes(ctx, o.from, m)
	case *messages.OpenVolume:
		d.openVolume(ctx, o.from, m)
	case *messages.FenceVolume:
		d.fenceVolume(ctx, o.from, m)
	case *messages.SettleVolume:
		d.settleVolume(ctx, o.from, m)
	case *messages.DropCopy:
		d.dropCopy(ctx, o.from, m)
	case *messages.VerifyCopy:
		d.verifyCopy(ctx, o.from, m)
	case *messages.ScrubCopies:
		d.scrubCopies(ctx, o.from, m)
	case *messages.CopyRecord:
		d.copyRecord(ctx, o.from, m)
	}
}

// changeCopy offloads a step of an order. It runs after all earlier steps for that volume, including those of
// superseded orders and those from before a restart of this actor.
func (d *Disk) changeCopy(ctx *runtime.Context, volume uint64, work func() any) {
	ctx.OffloadTo(d.cfg.Device, d.cfg.Volumes.Steps.Append(model.VolumeID(volume), work))
}

// refuse replies to an order with an error.
func (d *Disk) refuse(ctx *runtime.Context, o order, err error) {
	disk := d.cfg.ID
	e := messages.FromError(err)
	switch m := o.m.(type) {
	case *messages.ReportVolumes:
		ctx.Send(o.from, &messages.ReportVolumesReply{Header: messages.ReplyHeader(m.Header), Disk: disk, Error: e})
	case *messages.OpenVolume:
		ctx.Send(o.from, d.openReply(ctx, m, err))
	case *messages.FenceVolume:
		ctx.Send(o.from, &messages.FenceVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation, Disk: disk, Error: e,
		})
	case *messages.SettleVolume:
		d.settleReply(ctx, o.from, m.Header, &settled{req: m, err: err})
	case *messages.DropCopy:
		ctx.Send(o.from, &messages.DropCopyReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, ReplicaGen: m.ReplicaGen, Disk: disk, Error: e,
		})
	case *messages.VerifyCopy:
		d.verified(ctx, &verifyRequest{o.from, m}, err)
	case *messages.ScrubCopies:
		ctx.Send(o.from, &messages.ScrubCopiesReply{
			Header: messages.ReplyHeader(m.Header), Job: m.Job, Disk: disk, Error: e,
		})
	case *messages.CopyRecord:
		ctx.Send(o.from, &messages.CopyRecordReply{Header: messages.ReplyHeader(m.Header), Source: m.Source, Error: e})
	}
}
