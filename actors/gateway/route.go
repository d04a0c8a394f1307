package gateway

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// localDue is the timeout of a lookup in the local catalog.
type localDue struct{ batch uint64 }

// route chooses the catalog for a batch whose index the leader of term has confirmed (docs/design.md "Reads").
func (g *Gateway) route(ctx *runtime.Context, b *readBatch, term uint64) {
	announced := g.master.GetCluster()
	switch {
	case b.master == ctx.Runtime().Node(), announced == nil, announced.Term != term,
		slices.ContainsFunc(b.items, needsMaster):
		g.askMaster(ctx, b)
	case g.reads.probeAt.IsZero():
		g.askLocal(ctx, b)
	default:
		g.askMaster(ctx, b)
		if !g.now.Before(g.reads.probeAt) {
			g.reads.probeAt = g.now.Add(probeEvery.Get(ctx))
			g.nextID++
			g.askLocal(ctx, &readBatch{id: g.nextID, index: b.index}) // a batch without reads is a probe
		}
	}
}

// needsMaster reports whether an answer depends on more than the rows: on the master's clock, or on what its catalog
// has seen since it was loaded.
func needsMaster(r *read) bool { return r.item.GetLink() != nil || r.item.GetStatus() != nil }

func (g *Gateway) askMaster(ctx *runtime.Context, b *readBatch) {
	g.lookup(ctx, b, ctx.Runtime().Peer(b.master, messages.CatalogPath), nil)
}

func (g *Gateway) askLocal(ctx *runtime.Context, b *readBatch) {
	b.local = ctx.After(localTimeout.Get(ctx), localDue{b.id})
	g.lookup(ctx, b, ctx.Runtime().Local(messages.CatalogPath), g.master.Cluster)
}

// onLocalFailed passes a batch that the local catalog has refused, or not answered in time, to the master's catalog.
func (g *Gateway) onLocalFailed(ctx *runtime.Context, id uint64) {
	b := g.reads.lookups[id]
	if b == nil {
		return
	}
	b.local.Stop()
	delete(g.reads.lookups, id)
	g.reads.probeAt = g.now.Add(probeEvery.Get(ctx))
	if len(b.items) > 0 {
		g.nextID++ // a late refusal of the local catalog must not pass for the master's answer
		g.askMaster(ctx, &readBatch{id: g.nextID, items: b.items, master: b.master, index: b.index})
	}
}
