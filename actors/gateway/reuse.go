package gateway

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file answers the later reads of a request without a poll (decision 123).
//
// The header of a confirmed reply has the epoch of its master. A read that has this epoch in its own header declares
// that its request has had such a reply, and needs nothing newer. Any index that is not below that reply's will do.

// knownIndex covers all that this gateway has shown in confirmed replies, or committed, since it last lost the master.
// So a request never sees the state go back, and sees what other requests of this node have read or written.
type knownIndex struct {
	epoch model.Epoch // of the newest confirmed reply; zero if there was none
	index uint64
}

func (k *knownIndex) raise(index uint64) { k.index = max(k.index, index) }

// reuseDue follows the reads that are in the mailbox, so that they share a lookup.
type reuseDue struct{}

// mayReuse reports whether a read with this header can be answered at the known index.
func (g *Gateway) mayReuse(h *messages.Header) bool {
	epoch := model.Epoch{Generation: h.GetEpochGeneration(), Term: h.GetEpochTerm()}
	return g.serving() && epoch.Term != 0 && epoch == g.reads.known.epoch &&
		epoch == model.Epoch{Generation: g.master.EpochGeneration, Term: g.master.EpochTerm}
}

func (g *Gateway) queueReuse(ctx *runtime.Context, r *read) {
	g.reads.reusing = append(g.reads.reusing, r)
	if len(g.reads.reusing) == 1 {
		ctx.After(0, reuseDue{})
	}
}

func (g *Gateway) onReuseDue(ctx *runtime.Context) {
	for len(g.reads.reusing) > 0 {
		b := g.takeBatch(ctx, &g.reads.reusing)
		b.reuses = true
		b.epoch = g.reads.known.epoch
		b.index = g.reads.known.index
		g.route(ctx, b)
	}
}

// noteConfirmed records that a catalog has answered a batch at a confirmed index, or at a later one.
func (g *Gateway) noteConfirmed(b *readBatch, applied uint64) {
	g.reads.known.epoch = b.epoch
	g.reads.known.raise(applied)
	for _, r := range b.items {
		r.confirmedIn = b
	}
}

// confirm adds the epoch of a batch, and the node whose catalog has answered it, to the header of a reply.
func (b *readBatch) confirm(h *messages.Header) {
	h.EpochGeneration = b.epoch.Generation
	h.EpochTerm = b.epoch.Term
	h.Origin = string(b.master)
	if b.follower != "" {
		h.Origin = string(b.follower)
	}
}
