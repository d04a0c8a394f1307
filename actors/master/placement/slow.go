package placement

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/messages"
)

// detectSlowDisks finds disks that are much slower than the others. It sends their nodes, and those with a slow link,
// to actors/master/membership, so that they do not lead.
func (p *Scorer) detectSlowDisks(ctx *runtime.Context) {
	if p.round == nil {
		return
	}
	var disks []health.DiskSpeed
	for i, node := range p.round.Status.WorkerNodes {
		s := p.disks[node]
		if s == nil || p.round.Status.Workers[i].State >= messages.WorkerState_DECOMMISSIONED {
			continue
		}
		disks = append(disks, health.DiskSpeed{
			Node: node, DiskType: s.Report.DiskType, Sync: time.Duration(s.Report.SyncMicros) * time.Microsecond,
			PerPage: time.Duration(s.Report.SyncPageNanos), Age: ctx.Now().Sub(s.At),
		})
	}
	p.slow.Update(disks, ctx.Now())
	var slow []string
	for _, d := range disks {
		reason := p.slow.Reason(d.Node)
		if l := p.slowLink(d.Node); l != nil {
			reason = l.Reason()
		}
		switch was := slices.Contains(p.slowNodes, d.Node); {
		case reason != "":
			if slow = append(slow, d.Node); !was {
				ctx.Log().Warn("a disk or link is much slower than the others; new content goes elsewhere "+
					"if enough workers are left", "worker", d.Node, "reason", reason)
			}
		case was:
			ctx.Log().Info("a disk or link is as fast as the others again", "worker", d.Node)
		}
	}
	p.slowNodes = slow
	ctx.Send(ctx.Runtime().Local(messages.MembershipPath), &messages.SlowDisks{Nodes: slow})
}
