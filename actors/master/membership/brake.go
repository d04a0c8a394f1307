package membership

import (
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/messages"
)

// updateBrake engages the storm brake when many workers go missing at the same time, and releases it when they are
// back.
func (ms *Membership) updateBrake(ctx *runtime.Context, now time.Time) {
	ms.brake.Held = ms.cluster.GetBrake().GetEngaged() // first, because a new master knows it only from the log
	var missing []string
	n := 0
	bytes := uint64(0)
	for i, node := range ms.nodes {
		switch ms.rows[i].State {
		case messages.WorkerState_LEFT:
			continue
		case messages.WorkerState_HEALTHY:
			// A worker whose disks are mostly missing counts as missing itself, although it sends heartbeats.
			if since, ok := health.Unmounted(ms.rows[i]); ok && !ms.cluster.InMaintenance(node, ms.rows[i]) {
				missing = append(missing, node)
				ms.brake.Seed(node, since, now)
			}
		case messages.WorkerState_DECOMMISSIONED:
			// While the brake is engaged, the worker may have been lost in this storm, and still counts as missing.
			if !ms.brake.Held {
				continue // evacuated before: counts neither as missing nor as a worker
			}
			fallthrough
		default:
			if ms.cluster.InMaintenance(node, ms.rows[i]) {
				break // a planned absence is no sign of a storm
			}
			missing = append(missing, node)
			// The brake counts the workers that went missing within one window. A new master has that time only from
			// the log.
			if t := ms.rows[i].Transitions; len(t) > 0 {
				ms.brake.Seed(node, time.UnixMilli(t[len(t)-1].AtUnixMs), now)
			}
			_, sum := ms.describeDisks(node, ms.rows[i])
			// Operators are shown how much repair would move if they released the brake.
			bytes += sum.GetUsedBytes()
		}
		n++
	}
	engaged, reason := ms.brake.Update(missing, n, now)
	awaitsOutcome := now.Sub(ms.brakeProposedAt) < decisionTimeout
	if engaged == ms.cluster.GetBrake().GetEngaged() || awaitsOutcome || ms.cluster == nil {
		return
	}
	ms.setBrake(ctx, &messages.StormBrake{Engaged: engaged, Reason: reason, WouldMoveBytes: bytes}, nil)
}

func (ms *Membership) setBrake(
	ctx *runtime.Context, b *messages.StormBrake, then func(*runtime.Context, *messages.CommitOutcome),
) {
	ms.brakeProposedAt = ctx.Now()
	ctx.Log().Warn("the storm brake changes", "engaged", b.Engaged, "reason", b.Reason,
		"would_move_bytes", b.WouldMoveBytes)
	ms.Propose(ctx,
		&messages.Command{Kind: &messages.Command_SetStormBrake{SetStormBrake: &messages.SetStormBrake{Brake: b}}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			ms.brakeProposedAt = time.Time{}
			propose.TookEffect(ctx, "set the storm brake", o)
			if then != nil {
				then(ctx, o)
			}
		})
}
