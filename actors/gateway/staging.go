package gateway

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// One command stages a group of parts: the first in the upload's queue, and the stored ones that follow it without a
// gap. A client that can spare the memory lets parts wait for the next ones, so that the groups become large.
//
// Until a part is staged, the catalog takes its record for dead space. Its volume can be sealed below it, or emptied by
// compaction, and the command is then rejected. So the op keeps its body until it is staged, and writes it again in
// that case. The client gets two replies for such a deferred part:
//
//	UploadPart    when the part is stored. The client may send more
//	AwaitPart     when it is staged. The client may reuse the buffer

// deferral is the state of an op for staging in groups.
type deferral struct {
	mayDefer bool      // as in UploadPart, until the part is stored
	stageBy  time.Time // until when the stored part waits for the next ones; zero if it does not
	group    []*op     // the parts that its command stages, itself first
}

// isDeferred reports whether o is a stored part that may still wait for the next ones.
func (g *Gateway) isDeferred(o *op) bool { return o.state == inQueue && g.now.Before(o.stageBy) }

// onPartStored continues with a part whose record is durable.
func (g *Gateway) onPartStored(ctx *runtime.Context, o *op) {
	if o.mayDefer {
		ctx.Send(o.from, &messages.UploadPartReply{
			Header: &messages.Header{Request: o.request}, Upload: o.upload.id, Part: o.part, Deferred: true,
		})
		o.mayDefer = false // a part that is written again gets no second such reply
		o.from = nil       // until the AwaitPart
		// The wait must not make the part expire.
		o.deadline = g.now.Add(o.budget)
		o.stageBy = g.now.Add(min(stageDelay.Get(ctx), o.budget/4))
	}
	g.stageIfDue(ctx, o.upload)
}

// onAwaitPart lets a request wait for the outcome of a deferred part.
func (g *Gateway) onAwaitPart(ctx *runtime.Context, m *messages.AwaitPart) {
	u, err := g.activeUpload(m.Upload)
	if err == nil && m.Part >= u.stagedParts {
		for _, o := range g.queues[uploadQueue(u)] {
			if o.hasContent && o.part == m.Part && o.from == nil {
				o.from = ctx.Sender()
				o.request = m.Header.GetRequest()
				o.budget = g.budget(m.Header)
				o.deadline = g.now.Add(o.budget)
				ctx.Renumbered(o.from, o.request, o.id)
				return
			}
		}
		err = model.Errorf(model.CodeInvalidArgument, "upload", "part %d is not deferred", m.Part)
	}
	ctx.Reply(&messages.UploadPartReply{
		Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err), Upload: m.Upload, Part: m.Part,
		BodyHeld: err != nil || u.retried, // the op is gone, so any part of the upload counts
	})
}

// stageIfDue proposes the next group of an upload, if it has one that need not wait any longer.
func (g *Gateway) stageIfDue(ctx *runtime.Context, u *upload) {
	queue := g.queues[uploadQueue(u)]
	if len(queue) > 0 && queue[0].hasContent && queue[0].state == inQueue && g.mayCommit(queue[0]) {
		g.commit(ctx, []*op{queue[0]})
	}
}

// groupOf returns the parts that a stored part, which is first in its queue, can stage now.
func (g *Gateway) groupOf(first *op) []*op {
	u := first.upload
	group := []*op{first}
	if first.part < u.singlyBelow {
		return group
	}
	for _, o := range g.queues[uploadQueue(u)][1:] {
		if len(group) == u.maxGroup || !o.hasContent || o.state != inQueue || o.part != first.part+uint64(len(group)) {
			break
		}
		group = append(group, o)
	}
	return group
}

// awaitsGroup reports whether o, which is first in its queue, is a part that waits for its group to grow.
func (g *Gateway) awaitsGroup(o *op) bool {
	if !g.isDeferred(o) || o.upload.failed || o.part < o.upload.singlyBelow {
		return false
	}
	group := g.groupOf(o)
	rest := g.queues[uploadQueue(o.upload)][len(group):]
	finished := len(rest) > 0 && !rest[0].hasContent
	return !finished && len(group) < o.upload.maxGroup &&
		!slices.ContainsFunc(group, func(part *op) bool { return !g.isDeferred(part) })
}

// stageCommand returns the command for the group of a part whose turn it is, or nil if the upload has failed.
func (g *Gateway) stageCommand(o *op) *messages.Command {
	u := o.upload
	if u.failed {
		return nil
	}
	stage := &messages.StageExtents{
		Upload: u.logID, Tenant: u.file.Tenant, First: u.stagedParts,
		Replay: u.file.ReplayOf != 0, // the replay of a lost write may use a key that is retired by now
	}
	o.group = g.groupOf(o)
	for _, part := range o.group {
		stage.Extents = append(stage.Extents, part.extent)
	}
	return &messages.Command{Kind: &messages.Command_StageExtents{StageExtents: stage}}
}

// stageSingly continues after the catalog has rejected a group for one of its records, and staged none. Each part now
// gets its own command, so that only those are written again that need it.
func (g *Gateway) stageSingly(ctx *runtime.Context, first *op) {
	first.upload.singlyBelow = first.part + uint64(len(first.group))
	g.forgetCommand(first)
	g.commit(ctx, []*op{first})
}
