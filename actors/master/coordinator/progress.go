package coordinator

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// busy says when a busy disk for which this master waits last made progress.
type busy struct {
	log     time.Time
	volumes time.Time // of the log or a worker: a new volume needs both
}

// onProgress handles the Progress of a worker, or of the log, which names no requests. The latter is passed on to the
// gateways whose commands wait for the log.
func (c *Coordinator) onProgress(ctx *runtime.Context, m *messages.Progress) {
	c.busy.volumes = ctx.Now()
	if len(m.Requests) > 0 {
		c.volumes.Receive(ctx, m)
		return
	}
	if ctx.Now().Sub(c.busy.log) < c.cfg.MasterInterval/2 {
		return // each busy voter causes one
	}
	c.busy.log = ctx.Now()
	var gateways runtime.Requesters
	for _, number := range slices.Sorted(maps.Values(c.repeats.inFlight)) {
		if p := c.proposals[number]; c.awaitsLog(number) {
			gateways.Add(p.to, p.id)
		}
	}
	gateways.Progress(ctx)
}

// awaitsLog reports whether a proposal gets its outcome if the log advances. Outcomes arrive in order, so one whose
// number was passed is either lost, or held for the standby.
func (c *Coordinator) awaitsLog(number uint64) bool {
	return number > c.repeats.applied || (c.proposals[number].held && c.standby.GetInContact())
}

// replyBegin sends grants, and Progress for the writes whose volume is being opened on busy disks.
func (c *Coordinator) replyBegin(ctx *runtime.Context, to *actor.PID, reply *messages.BeginReply) {
	if ctx.Now().Sub(c.busy.volumes) < c.cfg.MasterInterval {
		var gateway runtime.Requesters
		for _, g := range reply.Grants {
			// The gateway retries a write that was refused as unavailable. Progress extends its deadline meanwhile.
			if g.Error.GetCode() == string(model.CodeUnavailable) && c.volumes.Changing() {
				gateway.Add(to, g.Item)
			}
		}
		gateway.Progress(ctx)
	}
	ctx.Send(to, reply)
}
