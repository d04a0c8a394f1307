package gateway

import (
	"cmp"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	rules "tiercel/cluster/reads"
	"tiercel/messages"
)

// maxFailedProbes is how many probes in a row may find no near follower before the current one is given up, too.
const maxFailedProbes = 5

// followerDue is the timeout of a lookup in the catalog of a follower, which may be this node.
type followerDue struct{ batch uint64 }

// onConfirmed sends a batch whose poll has ended to a catalog, and starts the next poll.
func (g *Gateway) onConfirmed(ctx *runtime.Context, b *readBatch, index, term uint64) {
	b.index = index
	b.epoch.Term = term
	g.route(ctx, b)
	g.flushReads(ctx)
}

// route chooses the catalog for a batch whose index is confirmed (docs/design.md "Reads").
func (g *Gateway) route(ctx *runtime.Context, b *readBatch) {
	// A follower checks the announced cluster row against its log, so it is asked only if that row is of the term in
	// which the index was confirmed.
	announced := g.master.GetCluster() != nil && g.master.Cluster.Term == b.epoch.Term
	switch {
	// The reads went to the master together with the poll. Its answers have arrived already, or are on their way.
	case b.poll.withLookup:
		g.reads.lookups[b.id] = b
		b.since = g.now
		if b.poll.answers != nil {
			g.onLookup(ctx, b.poll.answers)
		}
	case announced && !g.readsAtMaster(ctx, b):
		g.askFollower(ctx, b, cmp.Or(g.reads.remote, ctx.Runtime().Node()), followerTimeout.Get(ctx))
	default:
		g.askMaster(ctx, b)
	}
	if announced && !g.reads.probeAt.IsZero() && !g.now.Before(g.reads.probeAt) {
		g.probeCatalogs(ctx, b)
	}
}

// readsAtMaster reports whether the master's catalog must answer a batch, whatever its index: this node is the master,
// or its own catalog has failed and no other follower replaces it, or a read needs the master.
func (g *Gateway) readsAtMaster(ctx *runtime.Context, b *readBatch) bool {
	return b.master == ctx.Runtime().Node() || (!g.reads.probeAt.IsZero() && g.reads.remote == "") ||
		slices.ContainsFunc(b.items, needsMaster)
}

// needsMaster reports whether an answer depends on more than the rows: on the master's clock, or on what its catalog
// has seen since it was loaded.
func needsMaster(r *read) bool { return r.item.GetLink() != nil || r.item.GetStatus() != nil }

func (g *Gateway) askMaster(ctx *runtime.Context, b *readBatch) {
	g.lookup(ctx, b, ctx.Runtime().Peer(b.master, messages.CatalogPath), nil)
}

func (g *Gateway) askFollower(ctx *runtime.Context, b *readBatch, node model.NodeID, timeout time.Duration) {
	b.follower = node
	b.due = ctx.After(timeout, followerDue{b.id})
	g.lookup(ctx, b, ctx.Runtime().Peer(node, messages.CatalogPath), catalog.MasterOf(g.master.Cluster))
}

// probeCatalogs sends a batch without reads to the local catalog. A node without a vote also sends one to a random
// follower, so that the followers share the lookups of such nodes.
func (g *Gateway) probeCatalogs(ctx *runtime.Context, confirmed *readBatch) {
	probe := func(node model.NodeID, timeout time.Duration) {
		g.nextID++
		g.askFollower(ctx, &readBatch{id: g.nextID, epoch: confirmed.epoch, index: confirmed.index}, node, timeout)
	}
	self := ctx.Runtime().Node()
	g.reads.probeAt = g.now.Add(probeEvery.Get(ctx))
	g.reads.probes++
	if g.reads.probes > maxFailedProbes {
		g.reads.remote = ""
	}
	probe(self, followerTimeout.Get(ctx))
	if others := rules.ToAsk(g.reads.voters, string(self), g.master.Node); len(others) > 0 {
		probe(model.NodeID(others[ctx.Rand()%uint64(len(others))]), nearTimeout.Get(ctx))
	}
}

// onProbePassed sends the next lookups to the catalog of a node. The local one is preferred.
func (g *Gateway) onProbePassed(ctx *runtime.Context, node model.NodeID) {
	// Another follower is used only while the local catalog is out of use, which a set probeAt means.
	if node == ctx.Runtime().Node() {
		g.reads.probeAt = time.Time{}
		g.reads.remote = ""
	} else if !g.reads.probeAt.IsZero() {
		g.reads.remote = node
		g.reads.probes = 0
	}
}

// onFollowerFailed passes a batch that a follower has refused, or not answered in time, to the master's catalog.
func (g *Gateway) onFollowerFailed(ctx *runtime.Context, id uint64) {
	b := g.reads.lookups[id]
	if b == nil {
		return
	}
	b.due.Stop()
	delete(g.reads.lookups, id)
	// A probeAt that is set keeps reads away from the local catalog until it passes a probe.
	if b.follower == ctx.Runtime().Node() {
		g.reads.probeAt = g.now.Add(probeEvery.Get(ctx))
	}
	// A probe has no reads to pass on.
	if len(b.items) == 0 {
		return
	}
	if b.follower == g.reads.remote {
		g.reads.remote = ""
	}
	g.nextID++ // a late refusal of the follower must not pass for the master's answer
	g.askMaster(ctx, &readBatch{
		id: g.nextID, items: b.items, reuses: b.reuses, master: b.master, epoch: b.epoch, index: b.index,
	})
}
