package coordinator

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/messages"
)

// detectSlowDisks finds disks that are much slower than the others. It sends them to actors/master/membership, so that
// their nodes do not lead, and to actors/master/repair, so that new copies go elsewhere.
func (c *Coordinator) detectSlowDisks(ctx *runtime.Context) {
	var disks []health.DiskSpeed
	for i, node := range c.Nodes {
		s := c.Space[node]
		if s == nil || c.Rows[i].State >= messages.WorkerState_DECOMMISSIONED {
			continue
		}
		disks = append(disks, health.DiskSpeed{
			Node: node, DiskType: s.Report.DiskType, Sync: time.Duration(s.Report.SyncMicros) * time.Microsecond,
			Age: ctx.Now().Sub(s.At),
		})
	}
	c.Slow.Update(disks, ctx.Now())
	var slow []string
	for _, d := range disks {
		if c.Slow.Reason(d.Node) != "" {
			slow = append(slow, d.Node)
		}
	}
	for _, node := range slow {
		if !slices.Contains(c.slowNodes, node) {
			ctx.Log().Warn(
				"a disk is much slower than the others; new content goes elsewhere if enough workers are left",
				"worker", node, "reason", c.Slow.Reason(node))
		}
	}
	for _, node := range c.slowNodes {
		if !slices.Contains(slow, node) {
			ctx.Log().Info("a disk is as fast as the others again", "worker", node)
		}
	}
	c.slowNodes = slow
	ctx.Send(ctx.Runtime().Local(c.cfg.MembershipPath), &messages.SlowDisks{Nodes: slow})
	ctx.Send(ctx.Runtime().Local(c.cfg.RepairPath), &messages.SlowDisks{Nodes: slow})
}
