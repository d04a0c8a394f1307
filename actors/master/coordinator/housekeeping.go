package coordinator

import (
	"maps"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
)

// onHousekeeping runs the periodic work: it drops proposals whose outcome never came, and starts a round of package
// volumes.
func (c *Coordinator) onHousekeeping(ctx *runtime.Context) {
	ctx.After(c.cfg.ReconcileTick, housekeeping{})
	old := ctx.Now().Add(-propose.Timeout)
	maps.DeleteFunc(c.proposals, func(_ uint64, p *proposal) bool { return p.since.Before(old) })
	c.maintainQuotas(ctx)
	c.raiseVersion(ctx)
	c.volumes.Reconcile(ctx)
}
