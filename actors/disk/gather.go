package disk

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
func (d *Disk) gather(ctx *runtime.Context, g *gathering) {
	if g.read.Done() {
		d.stopGathering(ctx, g)
		g.done(ctx)
		return
	}
	trusted := func(i int) bool { return d.answers(ctx, g.holders[i].Node) }
	from, to := g.read.Range()
	for next := g.read.Candidates(trusted); len(next) > 0; next = g.read.Candidates(trusted) {
		// Take the first candidate that has not been silent recently, or else the first of all.
		i := next[max(0, slices.IndexFunc(next, trusted))]
		number := ctx.Rand()
		g.read.Ask(i)
		d.fragments[number] = &fragmentRequest{of: g, holder: i}
		d.fragments[number].timer.Start(ctx, pieceTimeout.Get(ctx), fragmentDue{number})
		ctx.Request(runtime.DiskActor(ctx.Runtime(), g.holders[i].Node), &messages.ReadExtent{
			Header: &messages.Header{Request: number, Background: true}, Extent: g.extent, From: from, To: to,
			Fragment: &g.holders[i].Fragment, WithName: true,
		})
	}
}

// stopGathering cancels the requests of g, which may be nil. The order is sorted to keep simulations deterministic.
func (d *Disk) stopGathering(ctx *runtime.Context, g *gathering) {
	for _, number := range slices.Sorted(maps.Keys(d.fragments)) {
		if r := d.fragments[number]; r.of == g {
			r.timer.Stop()
			delete(d.fragments, number)
			ctx.Cancel(runtime.DiskActor(ctx.Runtime(), g.holders[r.holder].Node), number)
		}
	}
}

func (d *Disk) onFragment(ctx *runtime.Context, m *messages.ReadExtentReply) {
	r := d.fragments[m.Header.GetRequest()]
	delete(d.fragments, m.Header.GetRequest())
	r.timer.Stop()
	g := r.of
	// The header of every fragment has the record's name, so any successful reply can provide it.
	if m.Error == nil {
		g.named = m
	}
	g.read.Deliver(r.holder, erasure.Piece{Data: m.Body, Damaged: m.DamagedBlocks, Checksums: m.BlockChecksums},
		m.Error.Err("read"))
	g.advanced(ctx)
	d.gather(ctx, g)
}

func (g *gathering) advanced(ctx *runtime.Context) {
	if g.progress != nil {
		g.progress(ctx)
	}
}

func (d *Disk) onFragmentDue(ctx *runtime.Context, m fragmentDue) {
	if r := d.fragments[m.number]; r != nil {
		d.onSilent(ctx, r.of.holders[r.holder].Node, m.number)
		d.onFragment(ctx, &messages.ReadExtentReply{
			Header: &messages.Header{Request: m.number},
			Error:  messages.FromError(model.Errorf(model.CodeDeadlineExceeded, "read", "it did not answer")),
		})
	}
}

// onSilent cancels a request that has timed out, and remembers its holder.
func (d *Disk) onSilent(ctx *runtime.Context, disk string, request uint64) {
	ctx.Cancel(runtime.DiskActor(ctx.Runtime(), disk), request)
	maps.DeleteFunc(d.silentAt, func(disk string, _ time.Time) bool { return d.answers(ctx, disk) })
	d.silentAt[disk] = ctx.Now()
}

// answers reports whether no request to a disk has timed out within avoidSilentFor.
func (d *Disk) answers(ctx *runtime.Context, disk string) bool {
	return ctx.Now().Sub(d.silentAt[disk]) >= avoidSilentFor
}

// onProgress restarts the timeouts of pieces and of record copies, and passes the latter's progress to the compactor.
func (d *Disk) onProgress(ctx *runtime.Context, m *messages.Progress) {
	for _, id := range slices.Sorted(maps.Keys(d.settling)) {
		if s := d.settling[id]; (s.awaits == awaitPiece || s.awaits == awaitHeader) &&
			slices.Contains(m.Requests, s.requestID) {
			s.timeout.Restart(ctx)
		}
	}
	var orders runtime.Requesters
	for _, number := range m.Requests {
		if r := d.fragments[number]; r != nil {
			r.timer.Restart(ctx)
			r.of.advanced(ctx)
		}
		if c := d.records[number]; c != nil {
			c.timer.Restart(ctx)
			orders.Add(c.to, c.req.Header.GetRequest())
		}
	}
	orders.Progress(ctx)
}
