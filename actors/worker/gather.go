package worker

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
)

// avoidSilentFor is how long a holder is asked last after it has not answered.
const avoidSilentFor = 30 * time.Second

// gathering fetches the fragments for one erasure.Read, for a rebuild or for compaction.
type gathering struct {
	read     *erasure.Read
	extent   *messages.Extent
	holders  []*messages.FragmentHolder
	named    *messages.ReadExtentReply // has the name of the record
	progress func(*runtime.Context)    // may be nil
	done     func(*runtime.Context)
}

// fragmentRequest is a ReadExtent of a gathering.
type fragmentRequest struct {
	of     *gathering
	holder int
	timer  runtime.Timeout
}

type fragmentDue struct{ number uint64 }

func holdersOf(named []*messages.FragmentHolder) []erasure.Holder {
	holders := make([]erasure.Holder, len(named))
	for i, h := range named {
		holders[i] = erasure.Holder{Node: h.Node, Fragment: int(h.Fragment)}
	}
	return holders
}

// gather asks as many holders as the read needs now, or ends it.
func (w *Worker) gather(ctx *runtime.Context, g *gathering) {
	if g.read.Done() {
		w.stopGathering(ctx, g)
		g.done(ctx)
		return
	}
	trusted := func(i int) bool { return w.answers(ctx, g.holders[i].Node) }
	from, to := g.read.Range()
	for next := g.read.Candidates(trusted); len(next) > 0; next = g.read.Candidates(trusted) {
		i, number := next[max(0, slices.IndexFunc(next, trusted))], ctx.Rand()
		g.read.Ask(i)
		w.fragments[number] = &fragmentRequest{of: g, holder: i}
		w.fragments[number].timer.Start(ctx, pieceTimeout.Get(ctx), fragmentDue{number})
		ctx.Request(w.workerOn(ctx, g.holders[i].Node), &messages.ReadExtent{
			Header: &messages.Header{Request: number, Background: true}, Extent: g.extent, From: from, To: to,
			Fragment: &g.holders[i].Fragment, WithName: true,
		})
	}
}

// stopGathering cancels the requests of g, which may be nil.
func (w *Worker) stopGathering(ctx *runtime.Context, g *gathering) {
	for _, number := range slices.Sorted(maps.Keys(w.fragments)) {
		if r := w.fragments[number]; r.of == g {
			r.timer.Stop()
			delete(w.fragments, number)
			ctx.Cancel(w.workerOn(ctx, g.holders[r.holder].Node), number)
		}
	}
}

func (w *Worker) onFragment(ctx *runtime.Context, m *messages.ReadExtentReply) {
	r := w.fragments[m.Header.GetRequest()]
	delete(w.fragments, m.Header.GetRequest())
	r.timer.Stop()
	g := r.of
	if m.Error == nil {
		g.named = m
	}
	g.read.Deliver(r.holder, erasure.Piece{Data: m.Body, Damaged: m.DamagedBlocks, Checksums: m.BlockChecksums},
		m.Error.Err("read"))
	g.advanced(ctx)
	w.gather(ctx, g)
}

func (g *gathering) advanced(ctx *runtime.Context) {
	if g.progress != nil {
		g.progress(ctx)
	}
}

func (w *Worker) onFragmentDue(ctx *runtime.Context, m fragmentDue) {
	if r := w.fragments[m.number]; r != nil {
		w.onSilent(ctx, r.of.holders[r.holder].Node, m.number)
		w.onFragment(ctx, &messages.ReadExtentReply{
			Header: &messages.Header{Request: m.number},
			Error:  messages.FromError(model.Errorf(model.CodeDeadlineExceeded, "read", "it did not answer")),
		})
	}
}

// onSilent cancels a request that has timed out, and remembers its holder.
func (w *Worker) onSilent(ctx *runtime.Context, node string, request uint64) {
	ctx.Cancel(w.workerOn(ctx, node), request)
	maps.DeleteFunc(w.silentAt, func(node string, _ time.Time) bool { return w.answers(ctx, node) })
	w.silentAt[node] = ctx.Now()
}

func (w *Worker) answers(ctx *runtime.Context, node string) bool {
	return ctx.Now().Sub(w.silentAt[node]) >= avoidSilentFor
}
