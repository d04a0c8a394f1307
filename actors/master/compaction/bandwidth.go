package compaction

import (
	"time"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// requestBandwidth asks whether an extent may be read now. Without a job there is no bandwidth, and the next pass tries
// again.
func (c *Compactor) requestBandwidth(ctx *runtime.Context, m *move) {
	if m.pass.job == nil {
		c.end(ctx, m)
		return
	}
	ctx.Request(ctx.Runtime().Local(messages.RepairPath), &messages.AskBandwidth{
		Header: &messages.Header{Request: m.id}, Job: m.pass.job.Id, Volume: m.named.Extent.Volume,
		Bytes: m.named.Extent.RecordBytes * uint64(m.row.Scheme().Data()),
	})
}

// onBandwidth continues with an extent whose bandwidth was granted. A refusal means that the job is paused, has
// ended, or has yielded to a repair for too long; the next pass finds out which.
func (c *Compactor) onBandwidth(ctx *runtime.Context, b *messages.BandwidthGranted) {
	if m := c.moveOf(b.Header.GetRequest(), moveDelayed); m != nil {
		c.onMembersReady(ctx, m, b)
		return
	}
	m := c.moveOf(b.Header.GetRequest(), moveWaiting)
	switch {
	case m == nil:
	case b.Error != nil:
		c.end(ctx, m)
	default:
		m.began = ctx.Now()
		c.tryNext(ctx, m)
		c.advance(ctx)
	}
}

// awaitMembers orders a copy as soon as the bandwidth limit of each member of its target allows.
func (c *Compactor) awaitMembers(ctx *runtime.Context, m *move, g *messages.BeginGrant) {
	m.target = g
	if c.space.Settings.GetNodeBackgroundBytesPerSecond() == 0 {
		c.orderCopy(ctx, m)
		return
	}
	bytes := make(map[string]uint64, len(g.Members))
	for _, disk := range g.Members {
		bytes[disk] = model.Scheme(g.Erasure).MemberBytes(m.named.Extent.BodyBytes)
	}
	bytes[g.Primary] = m.named.Extent.BodyBytes
	c.to(ctx, m, moveDelayed)
	ctx.Request(ctx.Runtime().Local(messages.RepairPath), &messages.AskBandwidth{
		Header: &messages.Header{Request: m.id}, Job: m.pass.job.GetId(), MemberBytes: bytes,
	})
}

func (c *Compactor) onMembersReady(ctx *runtime.Context, m *move, b *messages.BandwidthGranted) {
	if b.Error != nil {
		m.pass.stop()
		c.end(ctx, m)
		return
	}
	if ctx.Now().Sub(m.since) >= compactBusy {
		m.pass.window = rules.Window{} // further moves would only wait longer
	}
	c.orderCopy(ctx, m)
}

// measure adapts the pace to the duration of a copy, once.
func (c *Compactor) measure(ctx *runtime.Context, m *move) {
	if !m.ordered.IsZero() {
		took := ctx.Now().Sub(m.ordered)
		m.ordered = time.Time{}
		m.pass.window.Moved(m.named.Extent.BodyBytes, took, passBytes)
		c.yield.Moved(ctx.Now(), took)
	}
}
