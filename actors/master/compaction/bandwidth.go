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
		c.endMove(ctx, m)
		return
	}
	// RecordBytes is the size on one member. A coded record is read from as many members as it has data fragments.
	ctx.Request(ctx.Runtime().Local(messages.RepairPath), &messages.AskBandwidth{
		Header: &messages.Header{Request: m.id}, Job: m.pass.job.Id, Volume: m.record.Extent.Volume,
		Bytes: m.record.Extent.RecordBytes * uint64(m.from.Scheme().Data()),
	})
}

// onBandwidth continues with an extent whose bandwidth was granted. A refusal means that the job is paused, has
// ended, or has yielded to a repair for too long; the next pass finds out which.
func (c *Compactor) onBandwidth(ctx *runtime.Context, b *messages.BandwidthGranted) {
	// A move asks twice under the same number: for the read, and later for the members of its target. Its step tells
	// which request this answers.
	if m := c.moveAt(b.Header.GetRequest(), moveAwaitsMembers); m != nil {
		c.onMembersReady(ctx, m, b)
		return
	}
	m := c.moveAt(b.Header.GetRequest(), moveAwaitsBandwidth)
	switch {
	case m == nil:
	case b.Error != nil:
		c.endMove(ctx, m)
	default:
		m.progressAt = ctx.Now()
		c.requestTarget(ctx, m)
		c.advance(ctx)
	}
}

// awaitMembers orders a copy as soon as the bandwidth limit of each member of its target allows.
func (c *Compactor) awaitMembers(ctx *runtime.Context, m *move, g *messages.BeginGrant) {
	m.grant = g
	// 0 means no limit.
	if c.space.Settings.GetNodeBackgroundBytesPerSecond() == 0 {
		c.orderCopy(ctx, m)
		return
	}
	bytes := make(map[string]uint64, len(g.Members))
	for _, disk := range g.Members {
		bytes[disk] = model.Scheme(g.Erasure).MemberBytes(m.record.Extent.BodyBytes)
	}
	// The primary receives the whole record, even if it stores only a fragment.
	bytes[g.Primary] = m.record.Extent.BodyBytes
	c.enterStep(ctx, m, moveAwaitsMembers)
	ctx.Request(ctx.Runtime().Local(messages.RepairPath), &messages.AskBandwidth{
		Header: &messages.Header{Request: m.id}, Job: m.pass.job.GetId(), MemberBytes: bytes,
	})
}

func (c *Compactor) onMembersReady(ctx *runtime.Context, m *move, b *messages.BandwidthGranted) {
	if b.Error != nil {
		m.pass.stop()
		c.endMove(ctx, m)
		return
	}
	// The move has waited long for its target's limit. The zero Window is the smallest amount of content in flight.
	if ctx.Now().Sub(m.stepBeganAt) >= busyRoundInterval {
		m.pass.window = rules.Window{} // further moves would only wait longer
	}
	c.orderCopy(ctx, m)
}

// measure adapts the window of the pass, and the pauses for clients, to the duration of a copy. Only its first call for
// a copy counts.
func (c *Compactor) measure(ctx *runtime.Context, m *move) {
	if !m.orderedAt.IsZero() {
		took := ctx.Now().Sub(m.orderedAt)
		m.orderedAt = time.Time{}
		m.pass.window.Moved(m.record.Extent.BodyBytes, took, passBytes)
		c.yield.Moved(ctx.Now(), took)
	}
}
