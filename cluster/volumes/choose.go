package volumes

import (
	"fmt"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// This file chooses the disks of a new volume. placement.Pick does the choosing by score. The functions here tell it
// how many members the volume needs, and which disks are too full for it.

// wantedCopies returns how many members a new volume should have.
func (p *planner) wantedCopies(class Class) int {
	if class.Scheme.Coded() {
		return class.Scheme.Fragments()
	}
	wanted := tier.Wanted(p.in.Tiers, class.Tier, p.in.ReplicationFactor)
	if p.in.Single[class.Tier] { // the licence allows no more
		wanted = 1
	}
	if class.Archive { // its copies do not depend on the licence
		return max(wanted, tier.ArchiveCopies)
	}
	return wanted
}

// minCopies returns the least number of members with which a volume may take writes.
func (p *planner) minCopies(class Class) int {
	switch {
	case class.Scheme.Coded():
		return class.Scheme.Fragments()
	case p.in.Single[class.Tier]:
		return 1
	case class.Archive:
		return 1 // one copy is better than none, and repair adds the second when a disk returns
	}
	// Unless min_copies is set, that is 1, or 2 for tier 1 if the cluster has two workers or replicates across disks.
	return tier.MinCopies(p.in.Tiers, class.Tier, tier.Domains(p.in.SingleHost, p.in.Workers))
}

// domain returns the failure domain of a new volume: whether its members need separate hosts, or only separate disks.
// The archive needs only separate disks, so that it gets its two copies on one host, too.
func (p *planner) domain(class Class) durability.Level {
	if p.in.SingleHost || class.Archive || p.in.Owed[class].SharesHosts {
		return durability.Disk
	}
	return durability.Host
}

// fullness says how full the disks of a class's volumes may be. Each value admits the disks of the previous one.
//
// As a disk fills up, it first stops taking the writes of jobs, and then those of clients, tier by tier. The share that
// a tier may fill is its space class. The last part of a disk is its reserve, of which compaction may use some. Every
// tier needs an open volume even then, because compaction must write the live records somewhere before it frees space.
// Whether a client may write to such a volume is decided for each write, and not here.
type fullness int8

const (
	withinJobRoom fullness = iota - 1 // jobs have room for another volume
	withinClass                       // the tier has room for another volume in its space class; the initial value
	beyondClass                       // there is room for another volume beyond that, but before the reserve
	intoReserve                       // compaction can still write something
	ontoSlowDisks                     // also, slow disks count as normal ones; only for the widest volumes
)

// diskFor returns a disk as placement should see it for a class, at the class's present fullness. Placement refuses a
// disk that is Low, has a Watermark, or has no Writable bytes. d is a copy. Low starts as "no room for a volume before
// the reserve", and the stricter limits add to it.
func (p *planner) diskFor(class Class, d placement.Disk) placement.Disk {
	limit := p.fullness[class]
	if limit == withinJobRoom {
		d.Low = d.Low || d.CrowdedForJobs // jobs stop before any tier does, so this includes Crowded
	}
	if limit == withinClass {
		d.Low = d.Low || d.Crowded[class.Tier]
	}
	if limit >= beyondClass {
		d.Watermark = "" // ignores the setting disk.full_used_share
	}
	if limit >= intoReserve {
		d.Low = false
		d.Writable = max(d.Writable, d.CompactionRoom)
	}
	if limit >= ontoSlowDisks {
		d.Slow = ""
		d.SlowLink = false
	}
	return d
}

// bestMembers returns the best disks for a new volume by their stable scores, the primary first. If there are fewer
// than minCopies, it returns no members, and the reason for operators.
//
// It also sets the fullness of the class. The rest of the plan uses that for new and for existing volumes alike, so
// that a volume is not sealed for being on the disks that were just chosen for it.
func (p *planner) bestMembers(class Class) (members []string, evaluations []placement.Evaluation, whyNone string) {
	// Fuller disks are admitted only while the emptier ones are not enough.
	members, evaluations = p.pickStable(class, "")
	for p.fullness[class] < intoReserve && !p.areEnough(class, members) {
		p.fullness[class]++
		members, evaluations = p.pickStable(class, "")
	}

	// A job that waits for space can continue only if the open volumes are on disks with room for jobs. Those are used
	// unless that would make the writes of clients less safe.
	if p.in.JobNeedsRoom && p.fullness[class] == withinClass {
		p.fullness[class] = withinJobRoom
		forJobs, evaluationsForJobs := p.pickStable(class, "")
		if p.placeOf(class, forJobs).asSafeAs(p.placeOf(class, members)) {
			return forJobs, evaluationsForJobs, ""
		}
		p.fullness[class] = withinClass
	}

	if len(members) < p.minCopies(class) {
		return nil, evaluations, p.explainShortage(class, members, evaluations)
	}
	return members, evaluations, ""
}

// areEnough reports whether a class should be content with these members, instead of trying fuller disks.
func (p *planner) areEnough(class Class, members []string) bool {
	if len(members) < p.minCopies(class) {
		return false
	}
	if len(members) >= p.wantedCopies(class) {
		return true
	}

	// The volume would lack a copy. That is worthwhile if it lets writes continue for long, because all the members
	// have plenty of room. If they are nearly full as well, the class keeps its copies instead; otherwise volumes would
	// move back and forth between disks that are about equally full. Tight is the lack of Plenty within the tier's
	// space class.
	current := p.fullness[class]
	lacksRoom := func(disk string) bool {
		d := p.byID[disk]
		return (current == withinClass && d.Tight[class.Tier]) || d.Writable < placement.Plenty(d.Total)
	}
	if !slices.ContainsFunc(members, lacksRoom) {
		return true
	}

	// The copy may be missing for another reason than space, such as too few hosts. Then fuller disks do not help.
	p.fullness[class] = intoReserve
	most, _ := p.pickStable(class, "")
	p.fullness[class] = current
	return len(members) >= len(most)
}

// explainShortage tells an operator why members, the best choice, are too few for a volume.
func (p *planner) explainShortage(class Class, members []string, evaluations []placement.Evaluation) string {
	if p.in.SingleHost {
		return fmt.Sprintf("the %s tier needs %d separate disks, but only %d can be used%s; "+
			"add a disk or, to accept fewer copies, remove the lost one or lower min_copies",
			class.Tier.Name(), p.minCopies(class), len(members), placement.Refusals(evaluations))
	}
	why := fmt.Sprintf("the %s tier needs workers on %d separate hosts, but only %d of %d workers can be used%s",
		class.Tier.Name(), p.minCopies(class), len(members), p.in.Workers, placement.Refusals(evaluations))

	// The hint about --host helps only if several nodes share a host, and not if one node has several disks.
	isOtherNodeOnSameHost := func(e placement.Evaluation) bool {
		onSameNode := func(member string) bool { return messages.NodeOf(member) == messages.NodeOf(e.ID) }
		return e.Refusal == placement.SameHost && !slices.ContainsFunc(members, onSameNode)
	}
	if slices.ContainsFunc(evaluations, isOtherNodeOnSameHost) {
		why += "; add a worker on another host or, for a local test, restart each node with its own --host"
	}
	return why
}

// readmit plans to make returned workers healthy immediately, if a tier that has no volume could get one with them.
// Usually a worker must first send several heartbeats, and the tier would reject writes for all that time.
func (p *planner) readmit(class Class) {
	// Choose as if all disks were healthy. Their other filters still apply, so a disk is chosen only if it is Reached.
	// That includes disks that the round did not ask, so the keeper checks that each has answered.
	disks := make([]placement.Disk, len(p.in.Disks))
	for i := range disks {
		disks[i] = p.diskFor(class, p.in.Disks[i].Disk)
		if disks[i].State != messages.WorkerState_LEFT {
			disks[i].State = messages.WorkerState_HEALTHY
		}
	}
	members, _ := p.pickFrom(disks, class, "", true)
	if len(members) < p.minCopies(class) {
		return
	}
	isHealthy := func(disk string) bool { return p.byID[disk].State == messages.WorkerState_HEALTHY }
	returned := slices.DeleteFunc(members, isHealthy)
	p.actions = append(p.actions, Action{Kind: Readmit, Tier: class.Tier, Replicas: returned})
}

// outOfOrder reports whether a disk belongs to the cluster, but gets no new volumes because of a fault.
func outOfOrder(d Disk) bool {
	return d.State != messages.WorkerState_LEFT &&
		(d.State != messages.WorkerState_HEALTHY || d.Failing != "" || d.Suspect != "")
}

// pickStable chooses the members of a volume by the stable scores: free space and type of disk. It ignores I/O load,
// latency and open volumes, which a volume changes itself, so its result can be compared with existing volumes.
//
// primary, if not empty, must be the first member. The disks in excluded are not chosen. The result may be too short.
func (p *planner) pickStable(class Class, primary string, excluded ...string) ([]string, []placement.Evaluation) {
	disks := make([]placement.Disk, 0, len(p.in.Disks))
	for i := range p.in.Disks {
		d := p.diskFor(class, p.in.Disks[i].Disk)
		d.Open = 0
		if !slices.Contains(excluded, d.ID) {
			disks = append(disks, d)
		}
	}
	return p.pickFrom(disks, class, primary, true)
}

// pickCurrent is like pickStable, but also prefers the disks that have less load and fewer open volumes now.
func (p *planner) pickCurrent(class Class, primary string) ([]string, []placement.Evaluation) {
	disks := make([]placement.Disk, len(p.in.Disks))
	for i := range disks {
		disks[i] = p.diskFor(class, p.in.Disks[i].Disk)
		disks[i].Open = p.openCount[disks[i].ID]
	}
	return p.pickFrom(disks, class, primary, false)
}

// pickFrom calls placement.Pick with the copies and failure domains that a class needs. stable is as in
// placement.Request. Only a widest class has an entry in Input.Owed; the others get the best spread that the disks
// allow.
func (p *planner) pickFrom(
	disks []placement.Disk, class Class, primary string, stable bool,
) ([]string, []placement.Evaluation) {
	return placement.Pick(placement.Request{
		Tier: class.Tier, Copies: p.wantedCopies(class), Least: p.minCopies(class), First: primary, Stable: stable,
		Goal: placement.GoalKeeping(p.in.Owed[class].Survives, class.Scheme, p.domain(class), disks),
	}, disks, p.ranking)
}

// Each attempt to place a volume evaluates all disks. For each Pool, a plan may make minPicks attempts, and more until
// they add up to maxEvaluations.
const (
	minPicks       = 4
	maxEvaluations = 1 << 14
)

// mayPick counts an attempt to place a volume, and reports whether it is within those limits. They keep a round short
// in a large cluster. Each new volume starts another round, which continues the work.
func (p *planner) mayPick(pool Pool) bool {
	p.picks[pool]++
	return p.picks[pool] <= max(minPicks, maxEvaluations/len(p.in.Disks))
}
