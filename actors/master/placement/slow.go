package placement

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/messages"
)

// detectSlowDisks finds the content disks that are much slower than the others, and the nodes whose data directory or
// link is. It sends both to actors/master/membership, so that those nodes do not lead.
func (p *Scorer) detectSlowDisks(ctx *runtime.Context) {
	if p.round == nil {
		return
	}
	// Data directories hold the log, so their speed decides who may lead. They are compared only with each other. A
	// data directory has the id of its node, and is also among p.Disks if it takes volumes.
	dataDirs := p.speeds(ctx.Now(), p.Nodes, p.Rows)
	p.slowDataDirs.Update(dataDirs, ctx.Now())
	p.slow.Update(p.speeds(ctx.Now(), p.Disks, p.DiskRows), ctx.Now())
	m := &messages.SlowDisks{}
	reasons := make(map[string]string)
	for _, disk := range p.Disks {
		if reason := p.slow.Reason(disk); reason != "" {
			m.Disks = append(m.Disks, disk)
			reasons[disk] = reason
		}
	}
	for _, d := range dataDirs {
		reason := p.slowDataDirs.Reason(d.Node)
		if l := p.slowLink(d.Node); l != nil {
			reason = l.Reason()
		}
		if reason != "" {
			m.Nodes = append(m.Nodes, d.Node)
			reasons[d.Node] = reason
		}
	}
	// Log only when a verdict begins or ends. The text of a reason may change while the disk stays slow.
	for disk := range p.Reporters() {
		if was, reason := p.slowReasons[disk] != "", reasons[disk]; reason != "" && !was {
			ctx.Log().Warn("a disk or link is much slower than the others; new content goes elsewhere "+
				"if enough workers are left", "disk", disk, "reason", reason)
		} else if reason == "" && was {
			ctx.Log().Info("a disk or link is as fast as the others again", "disk", disk)
		}
	}
	p.slowReasons = reasons
	ctx.Send(ctx.Runtime().Local(messages.MembershipPath), m)
}

// speeds returns the measurements of the disks that have reported, are not missing, and whose worker is neither
// decommissioned nor removed. rows[i] is the row of disks[i]. DiskSpeed.Node is only a key, and holds the disk's id.
func (p *Scorer) speeds(now time.Time, disks []string, rows []*messages.WorkerRow) (out []health.DiskSpeed) {
	for i, disk := range disks {
		if s := p.Space[disk]; s != nil && !s.Report.Missing && rows[i].State < messages.WorkerState_DECOMMISSIONED {
			out = append(out, health.DiskSpeed{
				Node: disk, DiskType: s.Report.DiskType, Sync: time.Duration(s.Report.SyncMicros) * time.Microsecond,
				PerPage: time.Duration(s.Report.SyncPageNanos), Age: now.Sub(s.At),
				Latest:    time.Duration(s.Report.LatestSyncMicros) * time.Microsecond,
				LatestAge: now.Sub(s.At) + time.Duration(s.Report.LatestSyncAgeMs)*time.Millisecond,
			})
		}
	}
	return out
}
