package coordinator

import (
	"maps"
	"slices"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
)

// onHousekeeping runs the periodic work: it drops proposals whose outcome never came, and starts a round of package
// volumes.
func (c *Coordinator) onHousekeeping(ctx *runtime.Context) {
	ctx.After(c.cfg.ReconcileTick, housekeeping{})
	old := ctx.Now().Add(-propose.Timeout)
	for _, id := range slices.Collect(maps.Keys(c.proposals)) {
		if c.proposals[id].since.Before(old) {
			delete(c.proposals, id)
		}
	}
	c.maintainQuotas(ctx)
	c.detectSlowDisks(ctx)
	c.raiseVersion(ctx)
	c.volumes.Reconcile(ctx)
}
