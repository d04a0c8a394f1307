package gateway

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// maxExtendedAppends is the retry budget of a write: the progress of further appends does not extend its deadline.
const maxExtendedAppends = 4

// transfer is an AppendRecords message for which writes wait.
type transfer struct {
	request    uint64
	primary    *actor.PID
	waiting    int       // ops
	progressAt time.Time // of the newest Progress; zero if there was none
	arrived    bool      // the primary has replied for some of it
}

// requester identifies a request to this actor.
type requester struct {
	path    string
	request uint64
}

// beginTransfer numbers an append, and attaches its ops to it.
func (g *Gateway) beginTransfer(primary *actor.PID, m *messages.AppendRecords) {
	g.nextID++
	t := &transfer{request: g.nextID, primary: primary}
	for _, item := range m.Items {
		if o := g.ops[item.Item]; o != nil {
			o.transfer, g.transfers[t.request] = t, t
			t.waiting++
		}
	}
	m.Header.Request = t.request
}

// endTransfer detaches o from its transfer, and cancels a transfer for which no write waits any more.
func (g *Gateway) endTransfer(ctx *runtime.Context, o *op) {
	t := o.transfer
	if o.transfer = nil; t == nil {
		return
	}
	if t.waiting--; t.waiting == 0 {
		if delete(g.transfers, t.request); !t.arrived {
			ctx.Cancel(t.primary, t.request)
			ctx.Request(t.primary, &messages.Abandon{Request: t.request})
		}
	}
}

func (g *Gateway) onProgress(m *messages.Progress) {
	for _, request := range m.Requests {
		if t := g.transfers[request]; t != nil {
			t.progressAt = g.now
		}
	}
}

// onAbandon marks a request, whose writes the next sweep ends.
func (g *Gateway) onAbandon(ctx *runtime.Context, m *messages.Abandon) {
	g.abandoned[requester{ctx.Sender().GetId(), m.Request}] = true
}

// isAbandoned reports whether o can be dropped. A write that was proposed stays, to keep the order of its lanes.
func (g *Gateway) isAbandoned(o *op) bool {
	return o.sequence == 0 && g.abandoned[requester{o.from.GetId(), o.request}]
}

// idle returns for how long the current step of o has made no progress.
func (g *Gateway) idle(o *op) time.Duration {
	if t := o.transfer; t != nil && t.progressAt.After(o.since) {
		return g.now.Sub(t.progressAt)
	}
	return g.now.Sub(o.since)
}

// extend restarts the deadline of o if its append has made progress, or a write for which it waits.
func (g *Gateway) extend(ctx *runtime.Context, o *op) {
	if t := o.transfer; t != nil && t.progressAt.After(o.progressAt) && o.appends <= maxExtendedAppends {
		o.flow.progressAt = g.now
		g.progressed(ctx, o)
	}
	if o.waitsIn != nil && o.waitsIn.progressAt.After(o.progressAt) && o.waitsIn.progressAt.After(o.since) {
		g.progressed(ctx, o)
	}
	for _, lane := range o.lanes {
		if o.state == inLane && g.lanes[lane][0].progressAt.After(o.progressAt) {
			g.progressed(ctx, o)
		}
	}
}

// progressed restarts the deadline of o, here and at its requester. To limit messages, it does so at most four times
// within a budget.
func (g *Gateway) progressed(ctx *runtime.Context, o *op) {
	if o.progressAt = g.now; o.deadline.Sub(g.now) < o.budget*3/4 {
		o.deadline = g.now.Add(o.budget)
		ctx.Progress(o.from, o.request)
	}
}
