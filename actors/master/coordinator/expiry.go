package coordinator

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// expiry drives the catalog's expiry clock (cluster/catalog/expiry.go). It logs how much time has passed on this node's
// monotonic clock, so the date plays no part.
type expiry struct {
	pause   time.Duration // between two commands, as the catalog wants it; 0: it needs none
	counted time.Time     // time up to here was logged; zero if the timer is off
	busy    bool          // the last command removed something, so more may be due
}

type expiryDue struct{}

const expiryTick = 200 * time.Millisecond

// paceExpiry takes the pause from the catalog's status, and starts the timer if it is needed.
func (c *Coordinator) paceExpiry(ctx *runtime.Context, status *messages.ClusterStatusReply) {
	x := &c.expiry
	if x.pause = time.Duration(status.ExpireAfterMs) * time.Millisecond; x.pause > 0 && x.counted.IsZero() {
		x.counted = ctx.Now()
		ctx.After(expiryTick, expiryDue{})
	}
}

func (c *Coordinator) onExpiryDue(ctx *runtime.Context) {
	x := &c.expiry
	if x.pause == 0 {
		*x = expiry{}
		return
	}
	ctx.After(expiryTick, expiryDue{})
	elapsed := ctx.Now().Sub(x.counted)
	if elapsed < x.pause && !x.busy || c.Cluster.GetTerm() != c.cfg.Term {
		return
	}
	x.counted, x.busy = ctx.Now(), false
	expire := &messages.Expire{ElapsedMs: uint64(elapsed.Milliseconds())}
	c.Propose(ctx, &messages.Command{Kind: &messages.Command_Expire{Expire: expire}},
		func(_ *runtime.Context, o *messages.CommitOutcome) { x.busy = o.Result.GetId() > 0 })
}
