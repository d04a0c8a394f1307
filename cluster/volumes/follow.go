package volumes

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// maxVolumes limits the open volumes of a lane, because each write looks at all of them. The coded lanes of a tier
// count together; see atLimit.
const maxVolumes = 256

// maxOpen returns the most ordinary volumes that a tier has open without load. With one for every four workers, the
// copies of the three tiers can cover all workers.
func maxOpen(workers int) int { return min(max(32, workers/4), maxVolumes) }

// follow lets the open volumes follow the disks:
//
//   - a volume moves when a new one would be at a clearly better place (whyMove): first the
//     new one is made, and when it takes writes the old one is sealed;
//   - every node with a disk that scores like the best one has the primary of a volume of the tier,
//     up to maxOpen volumes; a second one is sealed;
//   - a lane under load has further volumes (spread.go);
//   - each tier has at least Input.PerTier volumes, so that one is left when another is full;
//   - where all of them need the same disk, one more is kept in reserve on others. It
//     takes writes only while the others cannot.
func (p *planner) follow() {
	plans := make(map[model.Tier]*tierPlan)
	for _, tier := range model.Tiers {
		t := Class{Tier: tier}
		members, judged, why := p.best(t)
		if len(members) == 0 {
			if len(p.open[t]) == 0 {
				p.short[tier] = why
				p.readmit(t)
			}
			p.stay(p.open[t])
			continue
		}
		plan := &tierPlan{best: p.placeOf(t, members), leaders: p.leaders(t, members[0], judged)}
		plan.stay, plan.move, plan.ready = p.sort(t, plan.best)
		plan.spread = p.spreadOf(Lane{Class: t}, plan)
		p.sealSpare(plan)
		p.keepSpread(t, plan)
		p.move(t, plan)
		p.stay(plan.stay)
		for _, o := range plan.further {
			p.rate(t, o, plan)
		}
		p.stay(plan.further)
		plans[tier] = plan
	}
	for _, t := range model.Tiers {
		if plans[t] != nil {
			p.fill(Class{Tier: t}, plans[t])
		}
		p.routeLarge(Class{Tier: t}, plans[t])
	}
	for _, t := range p.classesOnDemand() {
		switch {
		case t.Archive:
			p.routeLarge(t, p.planArchive(t))
		case t.Widest:
			p.routeLarge(t, p.planWidest(t))
		default:
			p.routeLarge(t, p.planCoded(t))
		}
	}
	slowLink := func(disk string) bool { return p.byID[disk].SlowLink }
	for i, a := range p.actions {
		if plan := plans[a.Tier]; a.Planned && plan != nil && plan.ready && plan.best.slow == 0 {
			losesNoCopy := a.Scheme.Coded() || plan.best.copies >= len(a.Replicas)
			p.actions[i].Urgent = losesNoCopy && slices.ContainsFunc(a.Replicas, slowLink)
		}
	}
}

// tierPlan is the working state of follow for one class.
type tierPlan struct {
	best       place    // of a new volume
	leaders    []string // disks that should be the primary of a volume
	stay, move []*open
	ready      bool    // a volume in stay takes writes
	reserve    bool    // there is a volume in reserve
	spread     *spread // nil without load
	further    []*open // the volumes that stay only because of the load
	created    []*open // under load: the volumes that this plan creates on the best disks
}

// sealSpare seals a primary's extra writable volumes while the tier has more than PerTier volumes on its best
// primaries. Without load, the disks of a node count as one primary.
func (p *planner) sealSpare(plan *tierPlan) {
	spare, writes := -p.in.PerTier, make(map[string]bool)
	for _, o := range plan.stay {
		if slices.Contains(plan.leaders, o.replicas[0]) {
			spare++
		}
	}
	for _, o := range slices.Clone(plan.stay) {
		lead := o.replicas[0]
		if plan.spread == nil && !p.in.DemandUnknown {
			lead = messages.NodeOf(lead)
		}
		if o.usable == nil || !slices.Contains(plan.leaders, o.replicas[0]) {
			continue
		}
		if spare <= 0 || !writes[lead] {
			writes[lead] = true
			continue
		}
		rest := slices.DeleteFunc(slices.Clone(plan.stay), func(other *open) bool { return other == o })
		needed := len(shared(plan.stay)) == 0 && len(shared(rest)) > 0 // only o avoids the disk that the rest share
		if !needed {
			p.seal(o.usable, CauseSpare)
			plan.stay = rest
			spare--
		}
	}
}

// move seals the volumes that have been replaced by better ones, except one for the reserve.
func (p *planner) move(t Class, plan *tierPlan) {
	common := shared(plan.stay)
	for _, o := range plan.move {
		cause := p.whyMove(t, o.replicas, plan.best)
		if plan.ready && !plan.reserve && cause == CauseHigherScore && len(common) > 0 && !overlap(o.replicas, common) {
			plan.reserve = true
			if o.usable != nil {
				o.usable.Reserve = true
				p.usable = append(p.usable, *o.usable)
			}
			continue
		}
		switch {
		case o.usable == nil:
		case plan.ready:
			p.seal(o.usable, cause)
		default:
			o.usable.ReplacementPending = cause == CauseMoreCopies
			p.usable = append(p.usable, *o.usable)
		}
	}
}

// shared returns the disks that all volumes have in common.
func shared(volumes []*open) (disks []string) {
	for i, o := range volumes {
		if i == 0 {
			disks = slices.Clone(o.replicas)
		}
		disks = slices.DeleteFunc(disks, func(disk string) bool { return !slices.Contains(o.replicas, disk) })
	}
	return disks
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(disk string) bool { return slices.Contains(b, disk) })
}

// fill creates the volumes that a tier lacks.
func (p *planner) fill(t Class, plan *tierPlan) {
	n, leads := len(plan.stay), make(map[string]bool)
	for _, o := range plan.stay {
		if slices.Contains(plan.leaders, o.replicas[0]) {
			leads[messages.NodeOf(o.replicas[0])] = true
		}
	}
	for _, lead := range onePerNode(plan.leaders) {
		if !leads[messages.NodeOf(lead)] && n < maxOpen(p.in.Workers) && p.mayPick(Lane{Class: t}) &&
			p.create(t, lead, plan) {
			n++
		}
	}
	for ; n < p.in.PerTier && p.create(t, "", plan); n++ {
	}
	if common := shared(plan.stay); plan.ready && !plan.reserve && n == len(plan.stay) && len(common) > 0 {
		members, judged := p.pick(t, "", true, common...)
		if len(members) >= p.minCopies(t) && p.whyMove(t, members, plan.best) == CauseHigherScore {
			p.created(t, members, judged)
			n++
		}
	}
	if plan.spread != nil && n == len(plan.stay) { // else the next round knows the new volumes
		p.fillSpread(t, plan)
	}
}

// sort divides the open volumes of a tier into those that stay and those that should move to a place like best. ready
// reports whether a volume in stay takes writes already.
func (p *planner) sort(t Class, best place) (stay, move []*open, ready bool) {
	for _, o := range p.open[t] {
		if p.whyMove(t, o.replicas, best) != "" {
			move = append(move, o)
			continue
		}
		stay = append(stay, o)
		ready = ready || o.usable != nil
	}
	return stay, move, ready
}

// whyMove returns why a volume on members should be replaced by one placed like best, or "" if it should stay.
func (p *planner) whyMove(t Class, members []string, best place) string {
	for _, disk := range members {
		switch d := p.byID[disk]; {
		case d == nil:
		case d.Draining:
			return disk + " is being drained"
		case d.Known && p.within(t, d.Disk).Low:
			if d.Failing != "" { // it reports no space
				return "the disk " + disk + " has failed"
			}
			return "the disk " + disk + " is nearly full"
		}
	}
	old, wanted := p.placeOf(t, members), p.wanted(t)
	if cause := p.whyNotCoded(t, old); cause != "" {
		return cause
	}
	if p.in.Single[t.Tier] {
		wanted = max(wanted, old.copies) // the end of a licence takes no copies away
	}
	return whyMove(old, best, wanted)
}

// leaders returns the disks that should be the primary of a volume of a tier. They score about as well as first, the
// best primary. Slow disks are left out unless first has one, too.
func (p *planner) leaders(t Class, first string, judged []placement.Evaluation) (disks []string) {
	least := p.stableScore(t, p.byID[first]) - placement.SimilarScore
	for _, j := range judged {
		if d := p.byID[j.ID]; d.Slow != "" && p.byID[first].Slow == "" {
			continue
		}
		if (j.Refusal == "" || j.Refusal == placement.SameHost) && p.stableScore(t, p.byID[j.ID]) >= least {
			disks = append(disks, j.ID)
		}
	}
	return disks
}

// create plans a volume with lead as primary ("" for any). It returns false if there is no place where the volume would
// stay. Under concurrent writes, the followers take turns. Their I/O load of the moment could give all volumes of the
// best disk the same busy follower, and that disk would then get hardly any writes.
func (p *planner) create(t Class, lead string, plan *tierPlan) bool {
	best := plan.best
	members, judged := p.pick(t, lead, false)
	if s := plan.spread; s != nil && s.Pressure >= Concurrent && len(members) > 0 {
		others := slices.Concat(plan.stay, plan.further, plan.created)
		if inTurn := p.createInTurn(Lane{Class: t}, members[0], members[0], others, best); inTurn != nil {
			plan.created = append(plan.created, &open{replicas: inTurn})
			p.hold(inTurn)
			return true
		}
	}
	if p.whyMove(t, members, best) != "" {
		// Load or latency, which will have changed in a moment, made the difference.
		members, judged = p.pick(t, lead, true)
	}
	if len(members) == 0 || p.whyMove(t, members, best) != "" || p.premature(t, members) {
		return false
	}
	p.created(t, members, judged)
	return true
}

// premature reports whether a volume on members would lack a copy only because a report is late: a volume with more
// copies still takes writes, and its silent follower has not failed.
func (p *planner) premature(t Class, members []string) bool {
	late := func(disk string) bool { return !p.byID[disk].Reached && !outOfOrder(*p.byID[disk]) }
	return slices.ContainsFunc(p.usable, func(u Usable) bool {
		return u.Tier == t.Tier && min(len(u.Replicas), p.wanted(t)) > len(members) &&
			slices.ContainsFunc(u.Replicas, late)
	})
}

func (p *planner) created(t Class, members []string, judged []placement.Evaluation) {
	p.hold(members)
	p.actions = append(p.actions, Action{
		Kind: Create, Tier: t.Tier, Replicas: members, Cause: placement.Decision(judged, p.wanted(t)),
	})
}

// stay counts volumes that remain open, and adds the writable ones to p.usable.
func (p *planner) stay(volumes []*open) {
	for _, o := range volumes {
		p.hold(o.replicas)
		if o.usable != nil {
			p.usable = append(p.usable, *o.usable)
		}
	}
}

// hold counts one more open volume for its members.
func (p *planner) hold(members []string) {
	for _, disk := range members {
		p.load[disk]++
	}
}
