package gateway

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// localDue is the timeout of a lookup in the local catalog.
type localDue struct{ batch uint64 }

// route chooses the catalog for a batch whose index is confirmed (docs/design.md "Reads"), and starts the next poll.
func (g *Gateway) route(ctx *runtime.Context, b *readBatch, index, term uint64) {
	g.reads.batch, b.index = nil, index
	announced := g.master.GetCluster() != nil && g.master.Cluster.Term == term
	switch {
	case b.poll.withLookup:
		g.reads.lookups[b.id], b.since = b, g.now
		if b.poll.answers != nil {
			g.onLookup(ctx, b.poll.answers)
		}
	case announced && !g.readsAtMaster(ctx, b):
		g.askLocal(ctx, b)
	default:
		g.askMaster(ctx, b)
	}
	if announced && !g.reads.probeAt.IsZero() && !g.now.Before(g.reads.probeAt) {
		g.reads.probeAt = g.now.Add(probeEvery.Get(ctx))
		g.nextID++
		g.askLocal(ctx, &readBatch{id: g.nextID, index: index}) // a batch without reads is a probe
	}
	g.flushReads(ctx)
}

// readsAtMaster reports whether the master's catalog must answer a batch, whatever its index.
func (g *Gateway) readsAtMaster(ctx *runtime.Context, b *readBatch) bool {
	return b.master == ctx.Runtime().Node() || !g.reads.probeAt.IsZero() || slices.ContainsFunc(b.items, needsMaster)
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
