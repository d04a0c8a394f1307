package gateway

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
)

// meter updates the metrics that describe the gateway's state. The sweep calls it, so requests pay nothing.
func (g *Gateway) meter(ctx *runtime.Context) {
	m := ctx.Meters()
	m.QueuedWrites.Set(float64(len(g.ops)))
	m.QueuedBytes.Set(float64(g.held))
	m.QueuedReads.Set(float64(g.reads.count))
	waiters := g.waiters()
	for _, r := range pace.Resources {
		m.Waits.Add(r, waiters[r], sweepEvery)
	}
	if !g.serving() {
		m.HasMaster.Set(0)
		return
	}
	m.HasMaster.Set(1)
	epoch := model.Epoch{Generation: g.master.EpochGeneration, Term: g.master.EpochTerm}
	// The first master that this gateway sees is no change.
	if g.metered != epoch && g.metered != (model.Epoch{}) {
		m.MasterChanges.Inc()
	}
	g.metered = epoch
}

// waiters counts the writes by the resource for which they wait.
func (g *Gateway) waiters() map[pace.Resource]int {
	counts := make(map[pace.Resource]int)
	for _, o := range g.ops {
		if !g.isDeferred(o) { // its client continues meanwhile
			counts[g.waitsFor(o)]++
		}
	}
	return counts
}

func (g *Gateway) waitsFor(o *op) pace.Resource {
	switch {
	// This comes first, because an append continues without a master.
	case o.state == appending:
		return pace.Replicas
	case !g.serving():
		return pace.Master
	case o.waitsIn != nil:
		return pace.TierWindow
	case o.state == committing:
		return pace.Log
	case o.state != inQueue:
		return pace.Volume
	case slices.Contains(o.queueKeys, o.bulkQueue):
		return pace.BulkTurn
	}
	return pace.PathOrder
}

// meterStep tells metrics and traces that a write is about to enter the state s.
func meterStep(ctx *runtime.Context, o *op, s state) {
	ctx.Renumbered(o.from, o.request, o.id)
	// A write that returns to an earlier state, or sends its command again, is being retried.
	if s < o.state || o.state == committing {
		ctx.Meters().Retries.Inc()
	}
}

// trace tells traces which reads travel under the number of the batch.
func (b *readBatch) trace(ctx *runtime.Context) {
	for _, r := range b.items {
		ctx.Renumbered(r.from, r.request, b.id)
	}
}
