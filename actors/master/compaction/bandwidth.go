package compaction

import (
	"time"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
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

// maxDelay limits how long a move with a granted volume waits for its members.
const maxDelay = 30 * time.Second

// copyDue ends that delay.
type copyDue struct{ grant *messages.BeginGrant }

// awaitMembers orders a copy as soon as the bandwidth limit of each member of its target allows. A move waits only for
// the earlier ones, so that a record of any size can move.
func (c *Compactor) awaitMembers(ctx *runtime.Context, m *move, g *messages.BeginGrant) {
	var wait time.Duration
	charged := make([]pace.Bucket, len(g.Members))
	for i, node := range g.Members {
		bytes := m.named.Extent.BodyBytes
		if node != g.Primary {
			bytes = model.Scheme(g.Erasure).MemberBytes(bytes)
		}
		charged[i] = c.incoming[node]
		charged[i].SetRate(ctx.Now(), c.space.Settings.GetNodeBackgroundBytesPerSecond())
		wait = max(wait, charged[i].Take(ctx.Now(), 0))
		charged[i].Take(ctx.Now(), bytes)
	}
	if wait > maxDelay {
		m.pass.stop()
		c.end(ctx, m)
		return
	}
	for i, node := range g.Members {
		c.incoming[node] = charged[i]
	}
	m.target = g.Volume
	c.to(ctx, m, moveDelayed)
	if wait > 0 {
		m.pass.window = rules.Window{} // further moves would only wait longer
		ctx.After(wait, copyDue{g})
		return
	}
	c.orderCopy(ctx, g)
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
