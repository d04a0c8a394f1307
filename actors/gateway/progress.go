package gateway

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// maxExtendedAppends is the retry budget of a write: the progress of further appends does not extend its deadline.
const maxExtendedAppends = 4

// maxMasterDelay limits for how long the master's Progress extends a request, which may be stuck for another reason.
const maxMasterDelay = 2 * time.Minute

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
			o.transfer = t
			g.transfers[t.request] = t
			o.delayedAt = time.Time{}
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
	t.waiting--
	if t.waiting == 0 {
		delete(g.transfers, t.request)
		// Withdraw the content from the transport's queue and from that of the primary, whichever has it.
		if !t.arrived {
			ctx.Cancel(t.primary, t.request)
			ctx.Request(t.primary, &messages.Abandon{Request: t.request})
		}
	}
}

// onProgress handles the progress of an append, of a write at the master, or of a read index.
func (g *Gateway) onProgress(ctx *runtime.Context, m *messages.Progress) {
	for _, request := range m.Requests {
		if t := g.transfers[request]; t != nil {
			t.progressAt = g.now
		} else if o := g.ops[request]; o != nil {
			g.extendAtMaster(ctx, o)
		} else if b := g.polled(request); b != nil {
			g.extendReads(ctx, b.items)
			g.extendReads(ctx, g.reads.waiting)
		}
	}
}

// extendAtMaster restarts the deadline of a write that waits for a volume or for its commit.
func (g *Gateway) extendAtMaster(ctx *runtime.Context, o *op) {
	if o.delayedAt.IsZero() {
		o.delayedAt = g.now
	}
	if g.now.Sub(o.delayedAt) > maxMasterDelay || o.appends > maxExtendedAppends {
		return
	}
	// This also extends the deadlines of the writes that wait for room in the flow; see extend.
	if o.flow != nil {
		o.flow.progressAt = g.now
	}
	g.progressed(ctx, o)
}

// extendReads is like progressed. A status request keeps its deadline, because operators need a quick response.
func (g *Gateway) extendReads(ctx *runtime.Context, reads []*read) {
	for _, r := range reads {
		// As in progressed, a deadline is renewed only after a quarter of the budget, which limits the messages.
		if r.item.GetStatus() == nil && r.deadline.Sub(g.now) < r.budget*3/4 && g.now.Sub(r.arrived) <= maxMasterDelay {
			r.deadline = g.now.Add(r.budget)
			ctx.Progress(r.from, r.request)
		}
	}
}

// onAbandon marks a request, whose writes the next sweep ends.
func (g *Gateway) onAbandon(ctx *runtime.Context, m *messages.Abandon) {
	g.abandoned[requester{ctx.Sender().GetId(), m.Request}] = true
}

// isAbandoned reports whether o can be dropped. A write that was proposed stays, to keep the order of its queues.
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
	// It waits for room in a flow in which other writes have advanced since it began to wait.
	if o.waitsIn != nil && o.waitsIn.progressAt.After(o.progressAt) && o.waitsIn.progressAt.After(o.since) {
		g.progressed(ctx, o)
	}
	for _, queueKey := range o.queueKeys {
		// It waits behind the head of a commit queue, and that write has advanced.
		if o.state == inQueue && g.queues[queueKey][0].progressAt.After(o.progressAt) {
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
