package coordinator

import (
	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
)

// onHousekeeping runs the periodic work: it drops proposals whose outcome never came, and starts a round of package
// volumes.
func (c *Coordinator) onHousekeeping(ctx *runtime.Context) {
	ctx.After(c.cfg.ReconcileTick, housekeeping{})
	old := ctx.Now().Add(-propose.Timeout)
	for number, p := range c.proposals {
		if p.since.Before(old) && (c.busy.log.Before(old) || !c.awaitsLog(number)) {
			c.forget(number)
		}
	}
	c.bulk.Prune(ctx.Now())
	c.maintainQuotas(ctx)
	c.measureMetadata(ctx.Now())
	c.volumes.Reconcile(ctx)
}
