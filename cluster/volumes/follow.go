package volumes

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// This file makes the open volumes follow the disks, as these join, fill up or slow down. An open volume cannot change
// its members, so it moves by being replaced. For the ordinary volumes of each tier, the rules are:
//
//   - A volume is replaced if a new one would be at a clearly better place (whyMove). The old one is sealed only when a
//     well-placed volume takes writes, so that writes never pause for a move.
//   - Each node with one of the best disks is the primary of one volume, so that all of them take writes, up to maxOpen
//     volumes. A second volume on the same node is sealed, unless one of the following rules needs it.
//   - There are at least Input.PerTier volumes, so that one is left when another is full.
//   - If all volumes need the same disk, one more is kept in reserve on other disks. It takes writes only while the
//     others cannot.
//   - Under load there are further volumes (spread.go).
//
// A volume is created only where the next plan would keep it. Otherwise plans would create and seal volumes forever.

// maxVolumes limits the open volumes of a Pool, because each write looks at all of them. The coded volumes of a tier
// count together; see atLimit.
const maxVolumes = 256

// maxOpen returns the most ordinary volumes that a tier has open without load. A large cluster gets one for every four
// workers, with which the copies of the three tiers can cover all workers.
func maxOpen(workers int) int { return min(max(32, workers/4), maxVolumes) }

// classPlan is the working state of follow for one class.
type classPlan struct {
	best          place    // the rating of the best disks that a new volume could get
	bestPrimaries []string // the disks that score about as well as the best primary

	// Each existing volume that the plan has not sealed as a spare is in one of these lists.
	stay    []*openVolume // well placed
	move    []*openVolume // to be replaced
	forLoad []*openVolume // on disks with a lower score, but kept because of the load

	hasWritable bool // a volume in stay takes writes already
	hasReserve  bool // a volume in move or forLoad serves as the reserve

	spread  *spread       // the plan for further volumes; nil without load
	created []*openVolume // the volumes that this plan has created with followers in turn; see create
}

// follow decides for all classes which volumes stay, which are sealed, and which are created.
func (p *planner) follow() {
	// The existing volumes of all tiers come first. New volumes prefer disks with few open volumes, so those must all
	// have been counted.
	plans := make(map[model.Tier]*classPlan)
	for _, tier := range model.Tiers {
		plans[tier] = p.planExisting(Class{Tier: tier})
	}

	for _, tier := range model.Tiers {
		class := Class{Tier: tier}
		if plans[tier] != nil {
			p.createMissing(class, plans[tier])
		}
		p.routeLarge(class, plans[tier])
	}
	for _, class := range p.classesOnDemand() {
		switch {
		case class.Archive:
			p.routeLarge(class, p.planArchive(class))
		case class.Widest:
			p.routeLarge(class, p.planWidest(class))
		default:
			p.routeLarge(class, p.planCoded(class))
		}
	}

	p.markUrgentSeals(plans)
}

// planExisting decides about the existing ordinary volumes of a tier. It returns nil if the tier has too few disks for
// a new volume.
func (p *planner) planExisting(class Class) *classPlan {
	members, evaluations, whyNone := p.bestMembers(class)
	if len(members) == 0 {
		// No volume can be replaced, so all of them stay, however badly they are placed.
		if len(p.ordinary[class]) == 0 {
			p.short[class.Tier] = whyNone
			p.readmit(class)
		}
		p.keepOpen(p.ordinary[class])
		return nil
	}

	plan := &classPlan{best: p.placeOf(class, members), bestPrimaries: p.primariesLike(class, members[0], evaluations)}
	for _, v := range p.ordinary[class] {
		if p.whyMove(class, v.replicas, plan.best) != "" {
			plan.move = append(plan.move, v)
			continue
		}
		plan.stay = append(plan.stay, v)
		plan.hasWritable = plan.hasWritable || v.usable != nil
	}

	plan.spread = p.spreadOf(Pool{Class: class}, plan)
	p.sealSpares(plan)
	p.keepSpread(class, plan) // takes volumes from plan.move to plan.forLoad, before sealReplaced would seal them
	p.sealReplaced(class, plan)

	p.keepOpen(plan.stay)
	for _, v := range plan.forLoad {
		p.setDeficit(class, v, plan) // before keepOpen, which copies v.usable
	}
	p.keepOpen(plan.forLoad)
	return plan
}

// whyMove returns why a volume on members should be replaced by one placed like best, or "" if it should stay.
func (p *planner) whyMove(class Class, members []string, best place) string {
	// These reasons hold even if the new volume would be worse in every other respect.
	for _, disk := range members {
		switch d := p.byID[disk]; {
		case d == nil:
		case d.Draining:
			return disk + " is being drained"
		case d.Known && p.diskFor(class, d.Disk).Low: // too full by the limit that applies to new volumes, too
			if d.Failing != "" { // a failed disk reports no free space, and so looks full
				return "the disk " + disk + " has failed"
			}
			return "the disk " + disk + " is nearly full"
		}
	}
	current := p.placeOf(class, members)
	if cause := p.whyNotCoded(class, current); cause != "" {
		return cause
	}

	wanted := p.wantedCopies(class)
	if p.in.Single[class.Tier] {
		wanted = max(wanted, current.copies) // a volume is not replaced to reduce its copies when the licence ends
	}
	return whyMove(current, best, wanted) // the function in place.go, which compares two ratings
}

// primariesLike returns the disks that are about as good a primary as the disk reference. evaluations is the result of
// the choice that reference comes from.
func (p *planner) primariesLike(class Class, reference string, evaluations []placement.Evaluation) (disks []string) {
	minScore := p.stableScore(class, p.byID[reference]) - placement.SimilarScore
	for _, e := range evaluations {
		d := p.byID[e.ID]
		if d.Slow != "" && p.byID[reference].Slow == "" {
			continue // a slow disk is not as good, although its stable score may be the same
		}
		// SameHost kept the disk out of that one volume only. It can still be the primary of another.
		isEligible := e.Refusal == "" || e.Refusal == placement.SameHost
		if isEligible && p.stableScore(class, d) >= minScore {
			disks = append(disks, e.ID)
		}
	}
	return disks
}

// hasBestPrimary reports whether the primary of a volume is one of the best disks.
func (plan *classPlan) hasBestPrimary(v *openVolume) bool {
	return slices.Contains(plan.bestPrimaries, v.replicas[0])
}

// sealSpares seals the second and further writable volumes of each of the best primaries, as long as those primaries
// together keep Input.PerTier volumes.
func (p *planner) sealSpares(plan *classPlan) {
	excess := -p.in.PerTier // how many volumes the best primaries have beyond that minimum
	for _, v := range plan.stay {
		if plan.hasBestPrimary(v) {
			excess++
		}
	}
	// Without load, one volume for each node is enough. With load, each of its disks keeps one. A new master cannot
	// know yet that there is no load, and would seal volumes only to create them again.
	countByNode := plan.spread == nil && !p.in.DemandUnknown

	hasVolume := make(map[string]bool) // by node or by disk
	for _, v := range slices.Clone(plan.stay) {
		if v.usable == nil || !plan.hasBestPrimary(v) {
			continue
		}
		owner := v.replicas[0]
		if countByNode {
			owner = messages.NodeOf(owner)
		}
		if excess <= 0 || !hasVolume[owner] {
			hasVolume[owner] = true
			continue
		}

		// If only v avoids a disk that all the others need, it stays. Sealing it would call for a reserve volume.
		others := slices.DeleteFunc(slices.Clone(plan.stay), func(other *openVolume) bool { return other == v })
		if len(commonDisks(plan.stay)) == 0 && len(commonDisks(others)) > 0 {
			continue
		}
		p.seal(v.usable, CauseSpare)
		plan.stay = others
		excess--
	}
}

// sealReplaced seals the volumes in plan.move once a better one takes writes. It may keep one as the reserve.
func (p *planner) sealReplaced(class Class, plan *classPlan) {
	common := commonDisks(plan.stay)
	for _, v := range plan.move {
		cause := p.whyMove(class, v.replicas, plan.best)

		// A reserve may have a lower score, but must be as safe as the other volumes, and must work without the disks
		// that all of them need.
		needsReserve := plan.hasWritable && !plan.hasReserve && len(common) > 0
		if needsReserve && cause == CauseHigherScore && !overlap(v.replicas, common) {
			plan.hasReserve = true
			if v.usable != nil {
				v.usable.Reserve = true
				p.usable = append(p.usable, *v.usable)
			}
			continue
		}

		switch {
		case v.usable == nil: // it is still being opened; a later plan seals it
		case plan.hasWritable:
			p.seal(v.usable, cause)
		default: // it takes the writes until its replacement does
			// Writes of tier 1 then wait a moment for the replacement, rather than get fewer copies.
			v.usable.ReplacementPending = cause == CauseMoreCopies
			p.usable = append(p.usable, *v.usable)
		}
	}
}

// commonDisks returns the disks that are a member of every one of the volumes.
func commonDisks(volumes []*openVolume) (disks []string) {
	for i, v := range volumes {
		if i == 0 {
			disks = slices.Clone(v.replicas)
		}
		disks = slices.DeleteFunc(disks, func(disk string) bool { return !slices.Contains(v.replicas, disk) })
	}
	return disks
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(disk string) bool { return slices.Contains(b, disk) })
}

// createMissing creates the ordinary volumes that a tier lacks.
func (p *planner) createMissing(class Class, plan *classPlan) {
	count := len(plan.stay) // including those that are created below

	// Each node with one of the best disks gets a primary.
	hasPrimary := make(map[string]bool)
	for _, v := range plan.stay {
		if plan.hasBestPrimary(v) {
			hasPrimary[messages.NodeOf(v.replicas[0])] = true
		}
	}
	for _, primary := range onePerNode(plan.bestPrimaries) {
		if hasPrimary[messages.NodeOf(primary)] || count >= maxOpen(p.in.Workers) {
			continue
		}
		if p.mayPick(Pool{Class: class}) && p.create(class, primary, plan) {
			count++
		}
	}

	for count < p.in.PerTier && p.create(class, "", plan) {
		count++
	}

	// The reserve and the volumes for load depend on the members of all other volumes, but plan.stay lacks the new
	// ones. So they wait for a plan that creates nothing else.
	if count > len(plan.stay) || p.createReserve(class, plan) {
		return
	}
	if plan.spread != nil {
		p.fillSpread(class, plan)
	}
}

// createReserve plans a volume without the disks that all others need, if there are such disks and the tier has no
// reserve. It reports whether it has planned one.
func (p *planner) createReserve(class Class, plan *classPlan) bool {
	common := commonDisks(plan.stay)
	if !plan.hasWritable || plan.hasReserve || len(common) == 0 {
		return false
	}
	// sealReplaced keeps a reserve only if a lower score is its one drawback, so no other is created.
	members, evaluations := p.pickStable(class, "", common...)
	if len(members) < p.minCopies(class) || p.whyMove(class, members, plan.best) != CauseHigherScore {
		return false
	}
	p.addCreate(class, members, evaluations)
	return true
}

// create plans a volume with the given primary, or with any if that is "". It returns false if there is no place where
// the volume would stay.
func (p *planner) create(class Class, primary string, plan *classPlan) bool {
	members, evaluations := p.pickCurrent(class, primary)

	// Under concurrent writes, equal disks take turns as followers. Their I/O load of the moment could give all volumes
	// of the best disk the same busy follower, and that disk would then get hardly any writes.
	if plan.spread != nil && plan.spread.Pressure >= Concurrent && len(members) > 0 {
		others := slices.Concat(plan.stay, plan.forLoad, plan.created)
		// createInTurn keeps the primary, starts the turn of the followers behind it, and adds the action itself.
		inTurn := p.createInTurn(Pool{Class: class}, members[0], members[0], others, plan.best)
		if inTurn != nil {
			plan.created = append(plan.created, &openVolume{replicas: inTurn})
			p.countOpen(inTurn)
			return true
		}
	}

	// The current load or latency may have led to disks that whyMove, which ignores both, would leave in the next plan.
	if p.whyMove(class, members, plan.best) != "" {
		members, evaluations = p.pickStable(class, primary)
	}
	if len(members) == 0 || p.whyMove(class, members, plan.best) != "" || p.isPremature(class, members) {
		return false
	}
	p.addCreate(class, members, evaluations)
	return true
}

// isPremature reports whether a volume on members would lack a copy only because a report is late: a volume with more
// copies still takes writes, and its silent follower has not failed. A later plan can create the volume with all its
// copies.
func (p *planner) isPremature(class Class, members []string) bool {
	isLate := func(disk string) bool { return !p.byID[disk].Reached && !outOfOrder(*p.byID[disk]) }
	return slices.ContainsFunc(p.usable, func(u Usable) bool {
		hasMoreCopies := min(len(u.Replicas), p.wantedCopies(class)) > len(members)
		return u.Tier == class.Tier && hasMoreCopies && slices.ContainsFunc(u.Replicas, isLate)
	})
}

// addCreate adds the action that creates an ordinary volume on members.
func (p *planner) addCreate(class Class, members []string, evaluations []placement.Evaluation) {
	p.countOpen(members)
	p.actions = append(p.actions, Action{
		Kind: Create, Tier: class.Tier, Replicas: members,
		Cause: placement.Decision(evaluations, p.wantedCopies(class)),
	})
}

// keepOpen counts volumes that remain open, and adds the writable ones to the result.
func (p *planner) keepOpen(volumes []*openVolume) {
	for _, v := range volumes {
		p.countOpen(v.replicas)
		if v.usable != nil {
			p.usable = append(p.usable, *v.usable)
		}
	}
}

func (p *planner) countOpen(members []string) {
	for _, disk := range members {
		p.openCount[disk]++
	}
}

// markUrgentSeals lets the planned seal of a volume behind a slow link proceed without waiting for its writes in
// flight. They finish sooner if they start again on another volume, provided that a fast one is open and has as many
// copies.
func (p *planner) markUrgentSeals(plans map[model.Tier]*classPlan) {
	hasSlowLink := func(disk string) bool { return p.byID[disk].SlowLink }
	for i := range p.actions {
		a := &p.actions[i]
		plan := plans[a.Tier]
		// best.slow counts the members of the best place that are slow or behind a slow link.
		hasFastVolume := plan != nil && plan.hasWritable && plan.best.slow == 0
		if a.Planned && hasFastVolume {
			// Fragments do not compare with copies. A coded write may always fall back to replicas.
			losesNoCopy := a.Scheme.Coded() || plan.best.copies >= len(a.Replicas)
			a.Urgent = losesNoCopy && slices.ContainsFunc(a.Replicas, hasSlowLink)
		}
	}
}
