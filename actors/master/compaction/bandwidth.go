package compaction

import (
	"tiercel/actors/runtime"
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

// onBandwidth continues with an extent whose bandwidth was granted. A refusal means that the job is paused or has
// ended; the next pass finds out which.
func (c *Compactor) onBandwidth(ctx *runtime.Context, b *messages.BandwidthGranted) {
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
