package gateway

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// putBatch collects the outcomes of the items of a PutBatch.
type putBatch struct {
	from    *actor.PID
	request uint64
	items   []*messages.PutReply
	left    int
}

// onPutBatch queues all items before it starts any, so that they share one Begin, one append and one commit message.
// Otherwise each item is a separate write: it keeps the order of its path, and fails or is retried on its own.
func (g *Gateway) onPutBatch(ctx *runtime.Context, m *messages.PutBatch) {
	if len(m.Items) == 0 || len(m.Items) > model.MaxBatchGroupItems {
		ctx.Reply(&messages.PutBatchReply{Header: messages.ReplyHeader(m.Header),
			Error: messages.FromError(model.Errorf(model.CodeInvalidArgument, "put",
				"a batch of %d items; 1 to %d travel together", len(m.Items), model.MaxBatchGroupItems))})
		return
	}
	b := &putBatch{
		from: ctx.Sender(), request: m.Header.GetRequest(), items: make([]*messages.PutReply, len(m.Items)),
		left: len(m.Items),
	}
	g.nextID++
	number := g.nextID
	bytes := uint64(0)
	for _, item := range m.Items {
		bytes += uint64(len(item.GetBody()))
	}
	for i, item := range m.Items {
		o, err := newPut(item)
		o.batch = number
		// The size of the whole batch decides, so that all its items use the same flow and the same kind of volume.
		o.large = bytes > largeBytes.Get(ctx)
		o.reply = func(g *Gateway, ctx *runtime.Context, o *op, result *messages.CommandResult, err error) {
			b.recordOutcome(ctx, i, g.outcomeOfPut(o, result, err))
		}
		if err != nil {
			o.reply(g, ctx, o, nil, err)
			continue
		}
		if g.enqueue(ctx, m.Header, o) {
			g.setState(ctx, o, needVolume)
			g.beginQueue = append(g.beginQueue, o)
		}
	}
	g.flushBegin(ctx)
}

// recordOutcome records the outcome of item i, and replies once all items have one.
func (b *putBatch) recordOutcome(ctx *runtime.Context, i int, outcome *messages.PutReply) {
	b.items[i] = outcome
	b.left--
	if b.left == 0 {
		ctx.Send(b.from, &messages.PutBatchReply{Header: &messages.Header{Request: b.request}, Items: b.items})
	}
}
