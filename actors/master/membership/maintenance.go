package membership

import (
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/maintenance"
	"tiercel/messages"
)

// expireMaintenance logs the end of each maintenance whose time is up, or whose host has no workers any more.
func (ms *Membership) expireMaintenance(ctx *runtime.Context, now time.Time) {
	expired := ms.maintenanceTimer.Expired(ms.cluster.GetMaintenance(), now, ctx.WallClock())
	for _, m := range append(expired, maintenance.Orphaned(ms.cluster, ms.nodes, ms.rows)...) {
		key := "maintenance " + m.Host
		if ms.awaitsOutcome(key, now) {
			continue
		}
		ms.proposedAt[key] = now
		ms.Propose(ctx, &messages.Command{Kind: &messages.Command_SetMaintenance{
			SetMaintenance: &messages.SetMaintenance{Host: m.Host, Expired: m.StartedAt},
		}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
			delete(ms.proposedAt, key)
			propose.TookEffect(ctx, "end a maintenance", o)
		})
	}
}
