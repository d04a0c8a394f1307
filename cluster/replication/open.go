package replication

import (
	"fmt"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// openOnDraining counts open volumes on disks that are being drained as work that is left. cluster/volumes seals them
// when other volumes take the writes, and then they are moved.
func (p *planner) openOnDraining() {
	workers := make(map[string]bool)
	for _, d := range p.disks { // a set: the order does not matter
		if d.State != messages.WorkerState_LEFT {
			workers[messages.NodeOf(d.ID)] = true
		}
	}
	type waiting struct{ volumes, least int }
	open := make(map[string]map[model.Tier]waiting)
	for _, row := range p.in.Rows {
		if row.State != messages.VolumeState_OPEN {
			continue
		}
		// least is the number of failure domains that a replacement volume needs. With fewer, this one is never sealed.
		least := tier.MinCopies(p.in.Tiers, model.Tier(row.Tier), tier.Domains(p.in.SingleHost, len(workers)))
		// The volume was created while the licence limited its tier to this many copies.
		if row.LicensedCopies > 0 {
			least = min(least, int(row.LicensedCopies))
		}
		for _, m := range row.Members {
			// The states are ordered, so this leaves out replaced and removed disks, and those of decommissioned
			// workers; see strandedOnDraining.
			if d := p.disks[m.Disk]; d != nil && d.Draining && d.State < messages.WorkerState_DECOMMISSIONED {
				r := p.drainReason(m.Disk)
				p.noteWork(r.key, r.cause, row.Id, 0)
				if open[m.Disk] == nil {
					open[m.Disk] = make(map[model.Tier]waiting)
				}
				open[m.Disk][model.Tier(row.Tier)] = waiting{open[m.Disk][model.Tier(row.Tier)].volumes + 1, least}
			}
		}
	}
	for _, disk := range p.ids {
		for _, t := range model.Tiers {
			o := open[disk][t]
			if o.volumes == 0 {
				continue
			}
			why := fmt.Sprintf("%d open volumes of the %s tier are to be sealed first", o.volumes, t.Name())
			if p.disks[disk].Missing {
				why += ", but disk " + disk + " is missing; mount it, or see 'tiercel cluster replication files'"
			} else if !p.disks[disk].Reached {
				why = awaitsDeadWorker(disk)
			} else if p.in.dryRun {
				why = "" // the drain seals them by itself, and the dry run lists them as moves
			}
			if able := p.holders.Count(p.domain()); able < o.least {
				needed := "workers on separate hosts"
				added := "worker"
				if p.in.SingleHost {
					needed = "disks"
					added = "disk"
				}
				why = fmt.Sprintf("%d open volumes of the %s tier must stay open here: "+
					"its writes need %d %s, but only %d can take them; add a %s, or lower min_copies of tier %d",
					o.volumes, t.Name(), o.least, needed, able, added, t)
			}
			p.addBlocker(p.drainReason(disk).key, why)
		}
	}
}

// strandedOnDraining keeps the drain of a dead worker or replaced disk active while it has the only copy of content,
// or copies that are not replaced yet. The operator would otherwise conclude that the disk can be erased.
func (p *planner) strandedOnDraining() {
	for _, disk := range p.ids {
		if d := p.disks[disk]; !d.Draining || d.State != messages.WorkerState_DECOMMISSIONED {
			continue
		}
		if evacuation := p.jobs.found[p.goneReason(disk).key]; evacuation != nil && evacuation.RemainingBytes > 0 {
			r := p.drainReason(disk)
			// The evacuation makes the copies. The drain only shows its bytes, as one item under the volume id 0.
			p.noteWork(r.key, r.cause, 0, evacuation.RemainingBytes)
			p.addBlocker(r.key, "it ends with the evacuation of its copies; 'tiercel jobs' shows that job")
		}
		why := onlyOnBadDisk(disk)
		if !p.disks[disk].Missing {
			why = fmt.Sprintf("worker %s is down and has files that no running worker has; start it, "+
				"or see 'tiercel cluster replication files'", messages.NodeOf(disk))
		}
		for _, row := range p.in.Rows {
			if row.LiveBytes != 0 && row.MemberOn(disk) != nil && !p.fragmentsOf(row)[0].readable() {
				r := p.drainReason(disk)
				p.noteWork(r.key, r.cause, row.Id, 0)
				p.addBlocker(r.key, why)
			}
		}
	}
}

// awaitDiskDrains keeps the drain of a worker active until the separate drains of its disks have ended.
func (p *planner) awaitDiskDrains() {
	for _, disk := range p.ids {
		key := workerJob(messages.JobKind_DRAIN, disk)
		if p.disks[disk].DrainedAlone && p.jobs.active[key] != nil && p.jobs.found[p.drainReason(disk).key] != nil {
			// An item without a volume or bytes is enough to keep the job active.
			p.noteWork(key, "", 0, 0)
			p.addBlocker(key, fmt.Sprintf("it ends with the drain of disk %s; 'tiercel jobs' shows that job", disk))
		}
	}
}

// openToAdapt counts open volumes with more or fewer copies than their tier wants as work that is left. cluster/volumes
// replaces and seals them, and then their copies are adapted. Without this the job would end too early, and a second
// one would follow for the same change.
func (p *planner) openToAdapt() {
	domains := p.domainsInService()
	for _, row := range p.in.Rows {
		if row.State != messages.VolumeState_OPEN || row.CommittedEnd == 0 || row.Scheme().Coded() {
			continue
		}
		v := p.fragmentsOf(row)[0]
		r := adaptReason(v, "fewer")
		switch have := p.domainsOf(v, row.Members); {
		case have > v.target:
			r = adaptReason(v, "more")
		// No new volume could have more copies now, so the job would wait for a seal that does not come.
		case have >= min(v.wanted, domains):
			continue
		}
		p.noteWork(r.key, r.cause, row.Id, 0)
		p.addBlocker(r.key, fmt.Sprintf("open volumes of the %s tier are to be sealed first", v.tier.Name()))
	}
}
