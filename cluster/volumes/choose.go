package volumes

import (
	"fmt"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// minCopies returns the minimum number of members, which is 1 if the licence allows no more copies.
func (p *planner) minCopies(t Class) int {
	if t.Scheme.Coded() {
		return t.Scheme.Fragments()
	}
	if p.in.Single[t.Tier] || t.Archive { // repair gives the archive its second copy when a disk returns
		return 1
	}
	return tier.MinCopies(p.in.Tiers, t.Tier, tier.Domains(p.in.SingleHost, p.in.Workers))
}

// domain returns the failure domain of new volumes.
func (p *planner) domain(t Class) durability.Level {
	if p.in.SingleHost || t.Archive || p.in.Owed[t].SharesHosts {
		return durability.Disk
	}
	return durability.Host
}

func (p *planner) wanted(t Class) int {
	if t.Scheme.Coded() {
		return t.Scheme.Fragments()
	}
	wanted := tier.Wanted(p.in.Tiers, t.Tier, p.in.ReplicationFactor)
	if p.in.Single[t.Tier] {
		wanted = 1
	}
	if t.Archive {
		return max(wanted, tier.ArchiveCopies)
	}
	return wanted
}

// reach says how full the disks of a tier's volumes may be. It grows only while the tier has no other place. So every
// tier keeps an open volume for compaction, even when clients may not write to it.
type reach int8

const (
	withinJobRoom reach = iota - 1 // jobs have room for a volume, too
	withinClass                    // the tier's space class has room for a volume
	beyondClass
	intoReserve
	ontoSlowDisks // only for the widest volumes
)

// within returns a disk as placement should see it for a tier.
func (p *planner) within(t Class, d placement.Disk) placement.Disk {
	switch p.reach[t] {
	case withinJobRoom:
		d.Low = d.Low || d.CrowdedForJobs
	case withinClass:
		d.Low = d.Low || d.Crowded[t.Tier]
	case ontoSlowDisks:
		d.Slow, d.SlowLink = "", false
		fallthrough
	case intoReserve:
		d.Low, d.Writable = false, max(d.Writable, d.CompactionRoom)
		fallthrough
	case beyondClass:
		d.Watermark = ""
	}
	return d
}

// best returns the disks on which a new volume of a tier would be if nothing but the
// lasting part of their scores counted, the primary first. It returns no members, with the
// reason, when there are too few for the tier.
func (p *planner) best(t Class) (members []string, judged []placement.Evaluation, why string) {
	members, judged = p.pick(t, "", true)
	for p.reach[t] < intoReserve && !p.enough(t, members) {
		p.reach[t]++
		members, judged = p.pick(t, "", true)
	}
	if p.in.JobNeedsRoom && p.reach[t] == withinClass {
		p.reach[t] = withinJobRoom
		if roomy, all := p.pick(t, "", true); p.placeOf(t, roomy).asSafeAs(p.placeOf(t, members)) {
			return roomy, all, ""
		}
		p.reach[t] = withinClass
	}
	if least := p.minCopies(t); len(members) < least {
		if p.in.SingleHost {
			return nil, judged, fmt.Sprintf("the %s tier needs %d separate disks, but only %d can be used%s; "+
				"add a disk or, to accept fewer copies, remove the lost one or lower min_copies",
				t.Tier.Name(), least, len(members), placement.Refusals(judged))
		}
		why = fmt.Sprintf("the %s tier needs workers on %d separate hosts, but only %d of %d workers can be used%s",
			t.Tier.Name(), least, len(members), p.in.Workers, placement.Refusals(judged))
		sharesHost := func(j placement.Evaluation) bool {
			sameNode := func(disk string) bool { return messages.NodeOf(disk) == messages.NodeOf(j.ID) }
			return j.Refusal == placement.SameHost && !slices.ContainsFunc(members, sameNode)
		}
		if slices.ContainsFunc(judged, sharesHost) {
			why += "; add a worker on another host or, for a local test, restart each node with its own --host"
		}
		return nil, judged, why
	}
	return members, judged, ""
}

// readmit plans to end the probation of returned workers, if a tier that has no volume can get one with them. They must
// pass every filter except health, so they have reported in this round.
func (p *planner) readmit(t Class) {
	disks := make([]placement.Disk, len(p.in.Disks))
	for i := range disks {
		disks[i] = p.within(t, p.in.Disks[i].Disk)
		if disks[i].State != messages.WorkerState_LEFT {
			disks[i].State = messages.WorkerState_HEALTHY
		}
	}
	members, _ := p.pickFrom(disks, t, "", true)
	if len(members) < p.minCopies(t) {
		return
	}
	healthy := func(disk string) bool { return p.byID[disk].State == messages.WorkerState_HEALTHY }
	p.actions = append(p.actions, Action{Kind: Readmit, Tier: t.Tier, Replicas: slices.DeleteFunc(members, healthy)})
}

// enough reports whether a tier can do with these members, so that it need not reach for fuller disks. It does with
// fewer copies than it could have there only if the members have plenty of room.
func (p *planner) enough(t Class, members []string) bool {
	if len(members) < p.minCopies(t) {
		return false
	}
	reach := p.reach[t]
	tight := slices.ContainsFunc(members, func(disk string) bool {
		d := p.byID[disk]
		return reach == withinClass && d.Tight[t.Tier] || d.Writable < placement.Plenty(d.Total)
	})
	if !tight || len(members) >= p.wanted(t) {
		return true
	}
	p.reach[t] = intoReserve
	most, _ := p.pick(t, "", true)
	p.reach[t] = reach
	return len(members) >= len(most)
}

// outOfOrder reports whether a worker or its disk has failed, so that its open volumes must be replaced elsewhere.
func outOfOrder(d Disk) bool {
	return d.State != messages.WorkerState_LEFT &&
		(d.State != messages.WorkerState_HEALTHY || d.Failing != "" || d.Suspect != "")
}

// pick chooses disks by score (docs/design.md "Placement"). lead, if not empty, must be the primary. lasting leaves
// out load, latency and open volumes. Disks in without are not chosen.
func (p *planner) pick(t Class, lead string, lasting bool, without ...string) ([]string, []placement.Evaluation) {
	disks := make([]placement.Disk, 0, len(p.in.Disks))
	for i := range p.in.Disks {
		d := p.within(t, p.in.Disks[i].Disk)
		if slices.Contains(without, d.ID) {
			continue
		}
		if d.Open = p.load[d.ID]; lasting {
			d.Open = 0
		}
		disks = append(disks, d)
	}
	return p.pickFrom(disks, t, lead, lasting)
}

// A plan places at least minPicks new volumes of a lane, and more until it has judged maxJudged disks for them.
const (
	minPicks  = 4
	maxJudged = 1 << 14
)

// mayPick counts an attempt to place a volume, and reports whether it is within those limits. They keep a round short
// in a large cluster. Each new volume starts another round, which continues the work.
func (p *planner) mayPick(l Lane) bool {
	p.picks[l]++
	return p.picks[l] <= max(minPicks, maxJudged/len(p.in.Disks))
}

func (p *planner) pickFrom(
	disks []placement.Disk, t Class, lead string, lasting bool,
) ([]string, []placement.Evaluation) {
	return placement.Pick(placement.Request{
		Tier: t.Tier, Copies: p.wanted(t), Least: p.minCopies(t), First: lead, Stable: lasting,
		Goal: placement.GoalKeeping(p.in.Owed[t].Survives, t.Scheme, p.domain(t), disks),
	}, disks, p.ranking)
}
