package worker

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// order is a command of a master that waits until its epoch is durable.
type order struct {
	from *actor.PID
	m    messages.Headed
}

const maxOrders = 10_000

// raised is the result of making a higher epoch durable.
type raised struct {
	epoch model.Epoch
	err   error
}

func epochOf(order messages.Headed) model.Epoch {
	return model.Epoch{Generation: order.GetHeader().GetEpochGeneration(), Term: order.GetHeader().GetEpochTerm()}
}

// onOrder executes an order of the highest epoch seen. A higher epoch is made durable first, so that older masters are
// still refused after a restart.
func (w *Worker) onOrder(ctx *runtime.Context, o order) {
	epoch := epochOf(o.m)
	switch {
	case epoch.Less(w.epoch):
		w.refuse(ctx, o,
			model.Errorf(model.CodeStaleEpoch, "accept order",
				"this worker has accepted epoch %v; %v is outdated", w.epoch, epoch))
	case epoch == w.epoch && !w.raising:
		w.execute(ctx, o)
	case len(w.orders) >= maxOrders:
		w.refuse(ctx, o,
			model.Errorf(model.CodeOverloaded, "accept order", "%d commands of masters wait", len(w.orders)))
	default:
		w.orders = append(w.orders, o)
		w.raise(ctx, epoch)
	}
}

func (w *Worker) raise(ctx *runtime.Context, epoch model.Epoch) {
	if w.raising {
		return
	}
	w.raising = true
	update := w.cfg.UpdateNode
	w.atDisk(ctx, func() any {
		return &raised{epoch: epoch, err: update(func(n *datadir.NodeFile) {
			if n.HighestEpoch.Less(epoch) {
				n.HighestEpoch = epoch
			}
		})}
	})
}

func (w *Worker) onRaised(ctx *runtime.Context, m *raised) {
	w.raising = false
	orders := w.orders
	w.orders = nil
	if m.err != nil {
		ctx.Log().Error("a new master's epoch cannot be made durable, so its commands are not accepted yet",
			"epoch", m.epoch.String(), "error", m.err)
		for _, o := range orders {
			w.refuse(ctx, o, m.err)
		}
		// The new master, whose order is the first, must learn that the disk is full. It would call the worker silent.
		if len(orders) > 0 && w.capacity != nil && !w.capacity.AcceptsWrites {
			w.master = actor.NewPID(orders[0].from.GetAddress(), w.cfg.CoordinatorPath)
		}
		return
	}
	if w.epoch.Less(m.epoch) {
		w.epoch = m.epoch
	}
	for _, o := range orders {
		w.onOrder(ctx, o) // checks again: an even higher epoch may have arrived meanwhile
	}
}

func (w *Worker) execute(ctx *runtime.Context, o order) {
	w.master = actor.NewPID(o.from.GetAddress(), w.cfg.CoordinatorPath)
	switch m := o.m.(type) {
	case *messages.ReportVolumes:
		w.reportVolumes(ctx, o.from, m)
	case *messages.OpenVolume:
		w.openVolume(ctx, o.from, m)
	case *messages.FenceVolume:
		w.fenceVolume(ctx, o.from, m)
	case *messages.SettleVolume:
		w.settleVolume(ctx, o.from, m)
	case *messages.DropCopy:
		w.dropCopy(ctx, o.from, m)
	case *messages.VerifyCopy:
		w.verifyCopy(ctx, o.from, m)
	case *messages.ScrubCopies:
		w.scrubCopies(ctx, o.from, m)
	case *messages.CopyRecord:
		w.copyRecord(ctx, o.from, m)
	}
}

// refuse replies to an order with an error.
func (w *Worker) refuse(ctx *runtime.Context, o order, err error) {
	node, e := string(ctx.Runtime().Node()), messages.FromError(err)
	switch m := o.m.(type) {
	case *messages.ReportVolumes:
		ctx.Send(o.from, &messages.ReportVolumesReply{Header: messages.ReplyHeader(m.Header), Node: node, Error: e})
	case *messages.OpenVolume:
		ctx.Send(o.from, w.openReply(ctx, m, err))
	case *messages.FenceVolume:
		ctx.Send(o.from, &messages.FenceVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Generation: m.Generation, Node: node, Error: e,
		})
	case *messages.SettleVolume:
		w.settleReply(ctx, o.from, m.Header, &settled{req: m, err: err})
	case *messages.DropCopy:
		ctx.Send(o.from, &messages.DropCopyReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, ReplicaGen: m.ReplicaGen, Node: node, Error: e,
		})
	case *messages.VerifyCopy:
		w.verified(ctx, &verifyRequest{o.from, m}, err)
	case *messages.ScrubCopies:
		ctx.Send(o.from, &messages.ScrubCopiesReply{
			Header: messages.ReplyHeader(m.Header), Job: m.Job, Node: node, Error: e,
		})
	case *messages.CopyRecord:
		ctx.Send(o.from, &messages.CopyRecordReply{Header: messages.ReplyHeader(m.Header), Source: m.Source, Error: e})
	}
}
