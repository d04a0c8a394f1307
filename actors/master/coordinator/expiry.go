package coordinator

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// expiry keeps the catalog's expiry clock (cluster/catalog/core/clock.go) by this node's monotonic clock, so the
// date plays no part, and logs an Expire when the catalog has work for it.
type expiry struct {
	zero    time.Time // when the expiry clock was 0, had it always run; zero: not known yet
	dueMs   uint64    // on that clock, when the next Expire is due; 0: none is
	applied uint64    // index of the last Expire; older rows say nothing of the next
	rest    time.Time // no Expire is proposed before it
	timer   runtime.Timeout
}

type expiryDue struct{}

// expiryPause lets other commands through between two Expire commands of a long run.
const expiryPause = 10 * time.Millisecond

// runningMs returns the time of the expiry clock, or 0 if it is not known.
func (x *expiry) runningMs(now time.Time) uint64 {
	if x.zero.IsZero() {
		return 0
	}
	return uint64(now.Sub(x.zero).Milliseconds())
}

// paceExpiry takes the clock and the time of the next Expire from the catalog's status.
func (c *Coordinator) paceExpiry(ctx *runtime.Context, status *messages.ClusterStatusReply) {
	x := &c.expiry
	now := ctx.Now()
	logged := status.Expiry.GetRunningMs()
	// The clock continues from the logged time, so the time without a master does not count. It never goes back.
	if x.zero.IsZero() || logged > x.runningMs(now) {
		x.zero = now.Add(-time.Duration(logged) * time.Millisecond)
	}
	// The status was read before the last Expire, and would ask for work that is already done.
	if status.Applied < x.applied {
		return
	}
	// Every command advances the logged time. It must not postpone an Expire, or a busy cluster would never log one.
	if due := logged + status.ExpireAfterMs; x.dueMs == 0 || due < x.dueMs {
		x.dueMs = due
	}
	c.onExpiryDue(ctx)
}

// onExpiryDue proposes an Expire if one is due, and sets a timer if one will be before the next round.
func (c *Coordinator) onExpiryDue(ctx *runtime.Context) {
	x := &c.expiry
	now := ctx.Now()
	// The terms differ until the start of this master is in the catalog, which must precede any Expire.
	if x.dueMs == 0 || c.Cluster.GetTerm() != c.cfg.Term {
		return
	}
	wait := max(x.zero.Add(time.Duration(x.dueMs)*time.Millisecond).Sub(now), x.rest.Sub(now))
	if wait > 0 {
		if wait < c.cfg.ReconcileTick {
			x.timer.Start(ctx, wait, expiryDue{}) // replaces the pending timer, which may be due later
		}
		return
	}
	// No further Expire is proposed while this one is in flight, unless its outcome is lost.
	x.rest = now.Add(expiryTimeout.Get(ctx))
	c.Propose(ctx, &messages.Command{Kind: &messages.Command_Expire{Expire: &messages.Expire{}}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			x.applied = max(x.applied, o.Index)
			x.rest = ctx.Now().Add(expiryPause)
			// Id is not 0 if the catalog has more work, and the next Expire then follows after expiryPause. Otherwise
			// the next status says when one is due.
			if o.Result.GetId() == 0 {
				x.dueMs = 0
			}
			c.onExpiryDue(ctx)
		})
}
