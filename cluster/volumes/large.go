package volumes

import (
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// maxPrimaries limits the nodes over which the large writes of one entry node are spread without load.
const maxPrimaries = 4

// routeLarge assigns volumes to the large writes of each entry node, and creates those that are missing. Where none can
// be created, the entry node uses the ordinary volumes. plan is nil if the class has no place for a new volume.
func (p *planner) routeLarge(t Class, plan *classPlan) {
	// p.large has the open volumes for large writes, including those that are still being created or opened. Their
	// usable is nil until they take writes.
	byPrimary := make(map[string][]*openVolume)
	for _, o := range p.large[t] {
		byPrimary[o.replicas[0]] = append(byPrimary[o.replicas[0]], o)
	}
	s := p.spreadOf(Pool{t, true}, plan)
	for _, entry := range p.in.Entries[t] {
		// A home route accepts only its own disk. Any other route first tries a primary on the entry node's host that
		// is chosen only under load, and then the nearest of the best disks.
		r := Route{t, entry}
		served := false
		if home, isHome := r.Home(); isHome {
			served = plan != nil && slices.Contains(plan.bestPrimaries, home) &&
				p.routeTo(r, []string{home}, byPrimary, plan)
		} else {
			served = p.routeTo(r, p.localPrimary(r, plan, s, byPrimary), byPrimary, plan) ||
				p.routeTo(r, p.primariesFor(entry, plan, byPrimary), byPrimary, plan)
		}
		if !served && t.OnDemand() { // any volume of the class is better than an ordinary one
			served = p.routeTo(r, slices.Sorted(maps.Keys(byPrimary)), byPrimary, plan) ||
				(plan != nil && p.routeTo(r, plan.bestPrimaries[:1], byPrimary, plan))
		}
		if !served {
			p.serveFromOrdinary(r)
		}
	}
	p.spreadLarge(t, plan, s, byPrimary)
	// A volume without a route is sealed if it should be replaced, or if its node has another one in use. A new master
	// does not know the routes yet, and so seals none as a spare.
	routed := make(map[string]bool) // nodes with the primary of a volume in use
	for _, o := range p.large[t] {
		if o.usable != nil && len(o.usable.Routes) > 0 {
			routed[messages.NodeOf(o.replicas[0])] = true
		}
	}
	for _, o := range p.large[t] {
		switch cause := p.whyReplace(t, o, plan); {
		case o.usable == nil:
		case cause != "" && len(o.usable.Routes) == 0:
			p.seal(o.usable, cause)
		case len(o.usable.Routes) == 0 && routed[messages.NodeOf(o.replicas[0])] && !p.in.DemandUnknown:
			p.seal(o.usable, CauseSpare)
		default:
			p.setDeficit(t, o, plan)
			p.usable = append(p.usable, *o.usable)
		}
	}
}

// routeTo gives a route a volume on each of the primaries. It reports whether any of them has one, or soon will.
func (p *planner) routeTo(
	r Route, primaries []string, byPrimary map[string][]*openVolume, plan *classPlan,
) (served bool) {
	for _, primary := range primaries {
		volumes := byPrimary[primary]
		if !slices.ContainsFunc(volumes, func(o *openVolume) bool { return p.whyReplace(r.Class, o, plan) == "" }) {
			created := p.createLarge(r.Class, primary, volumes, plan)
			if created == nil {
				continue
			}
			byPrimary[primary] = append(volumes, created)
		}
		served = true
		p.serve(r, volumes, plan)
	}
	return served
}

// whyReplace returns why a volume for large writes should be sealed, or "" if it should stay. plan is nil if its class
// has no place for a new volume.
func (p *planner) whyReplace(t Class, o *openVolume, plan *classPlan) (cause string) {
	// A widest class gets no plan if the ordinary volumes of its tier survive as much, so its volumes serve no purpose.
	if plan == nil && t.Widest {
		return causeNotWider
	}
	// The archive class has a route only while the archive needs a dedicated volume.
	if t.Archive && len(p.in.Entries[t]) == 0 {
		return causeArchiveNotApart
	}
	if plan != nil {
		cause = p.whyMove(t, o.replicas, plan.best)
	} else if t.Scheme.Coded() {
		cause = p.whyMove(t, o.replicas, place{}) // it needs no successor, because replicas can take its writes
	}
	if cause == "" && o.full {
		return causeFull
	}
	return cause
}

// serve assigns one of a primary's volumes to an entry node. A full one serves until its successor takes writes.
func (p *planner) serve(r Route, volumes []*openVolume, plan *classPlan) {
	for _, cause := range []string{"", causeFull} {
		for _, o := range volumes {
			if o.usable != nil && p.whyReplace(r.Class, o, plan) == cause {
				if !slices.Contains(o.usable.Routes, r) {
					o.usable.Routes = append(o.usable.Routes, r)
				}
				return
			}
		}
	}
}

func (p *planner) serveFromOrdinary(r Route) {
	for i := range p.usable {
		if u := &p.usable[i]; u.Tier == r.Tier && !u.Large {
			u.Routes = append(u.Routes, r)
		}
	}
}

// primariesFor returns the primaries for the large writes of an entry node without load: one disk on each of the
// nearest nodes.
func (p *planner) primariesFor(entry string, plan *classPlan, byPrimary map[string][]*openVolume) []string {
	near := p.nearest(entry, plan)
	primaries := onePerNode(near)
	primaries = primaries[:min(len(primaries), maxPrimaries)]
	near = preferOpen(near, byPrimary)
	// The nodes are chosen without regard to existing volumes. Within each node, a disk that has one is preferred.
	for i, first := range primaries {
		sameNode := func(disk string) bool { return messages.NodeOf(disk) == messages.NodeOf(first) }
		primaries[i] = near[slices.IndexFunc(near, sameNode)]
	}
	return primaries
}

// preferOpen moves to the front the disks that are a primary already, so that changing scores open no further volumes.
func preferOpen(disks []string, byPrimary map[string][]*openVolume) []string {
	var first, rest []string
	for _, disk := range disks {
		if len(byPrimary[disk]) > 0 {
			first = append(first, disk)
		} else {
			rest = append(rest, disk)
		}
	}
	return append(first, rest...)
}

// nearest returns the best primaries on the host of an entry node, else those in its datacenter, else all.
func (p *planner) nearest(node string, plan *classPlan) []string {
	entry := p.byNode[node]
	if plan == nil || entry == nil {
		return nil
	}
	var byDistance [3][]string
	for _, disk := range plan.bestPrimaries {
		distance := 2
		if d := p.byID[disk]; d.Machine() == entry.Machine() {
			distance = 0
		} else if d.DC == entry.DC {
			distance = 1
		}
		// This only saves work: once a disk on the same host is known, the other lists are not used.
		if distance == 0 || len(byDistance[0]) == 0 {
			byDistance[distance] = append(byDistance[distance], disk)
		}
	}
	for _, disks := range byDistance {
		if len(disks) > 0 {
			slices.Sort(disks)
			from, _ := slices.BinarySearch(disks, node) // so that entry nodes use different disks
			return slices.Concat(disks[from:], disks[:from])
		}
	}
	return nil
}

// createLarge plans a volume for large writes, which replaces the primary's volumes in old, or returns nil.
func (p *planner) createLarge(t Class, primary string, old []*openVolume, plan *classPlan) *openVolume {
	// A successor may exceed the limit on volumes, because the volume that it replaces is sealed. mayPick bounds the
	// attempts at placement in one round; a later round continues.
	if plan == nil || (len(old) == 0 && p.atLimit(t)) || !p.mayPick(Pool{t, true}) {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(p.large[t]),
		func(o *openVolume) bool { return p.whyReplace(t, o, plan) != "" })
	// The successor of a full volume continues the round-robin after that volume's last follower.
	after := primary
	for _, o := range old {
		if o.full {
			after = o.replicas[len(o.replicas)-1]
			others = outlasting(o, others)
		}
	}
	members := p.createInTurn(Pool{t, true}, primary, after, others, plan.best)
	if members == nil {
		return nil
	}
	created := &openVolume{replicas: members}
	p.large[t] = append(p.large[t], created)
	return created
}

// outlasting returns others without the volumes that are nearly as long as a full one. Those will be sealed soon, so
// the successor of full may take their followers. Otherwise only its own followers would be free. The same disks would
// then share all their volumes, and a repair could read only from those. It removes none if the node has no other
// primary to take its writes while a follower is busy.
func outlasting(full *openVolume, others []*openVolume) []*openVolume {
	sameNode := func(o *openVolume) bool { return messages.NodeOf(o.replicas[0]) == messages.NodeOf(full.replicas[0]) }
	if !slices.ContainsFunc(others, sameNode) {
		return others
	}
	nearlyFull := full.usable.End / 8 * 7
	return slices.DeleteFunc(others, func(o *openVolume) bool { return o.usable != nil && o.usable.End > nearlyFull })
}

// createInTurn plans a volume with followers from inTurn, and returns its members. It returns nil if there are too few
// members for a write, or if whyMove would replace the new volume immediately. It also does if the volume would lack a
// copy only because a disk's report is late (isPremature).
func (p *planner) createInTurn(l Pool, primary, after string, others []*openVolume, best place) []string {
	t := l.Class
	members, judged := p.pickFrom(p.inTurn(t, primary, after, others), t, primary, true)
	if len(members) < p.minCopies(t) || p.whyMove(t, members, best) != "" || p.isPremature(t, members) {
		return nil
	}
	// judged becomes the explanation that operators see. It gets the real numbers back in place of the rank from inTurn
	// and the relaxed scores of a spread.
	for i, disk := range members { // the decision shows neither the turn nor the score of a spread
		judged[i].Open = p.openCount[disk]
		judged[i].Score = p.in.Ranking[t.Tier][disk].GetStableScore()
	}
	if t.Scheme.Coded() {
		members = p.rotateFollowers(members)
	}
	p.actions = append(p.actions, Action{
		Kind: Create, Tier: t.Tier, Scheme: t.Scheme, Large: l.Large, Widest: t.Widest, Archive: t.Archive,
		SharesHosts: p.in.Owed[t].SharesHosts, Replicas: members, Cause: placement.Decision(judged, p.wantedCopies(t)),
	})
	return members
}

// inTurn returns the disks with Open set to a rank. Among equal disks, placement.Pick prefers the lowest Open, so the
// rank decides which become followers. Its criteria are, the weightiest first:
//
//   - in how many of the other volumes the disk follows the primary's node;
//   - in how many it follows any primary, divided by the followers of one volume;
//   - the same for all disks of its node;
//   - its position in a round-robin that begins behind the disk after.
//
// Equal disks and links thus receive equal traffic, in whatever order the volumes are created, and also if only one
// node writes.
func (p *planner) inTurn(t Class, primary, after string, others []*openVolume) []placement.Disk {
	follows := make(map[string]int)
	followsNode := make(map[string]int)
	byNode := make(map[string]int)
	for _, o := range others {
		for _, disk := range o.replicas[1:] {
			follows[disk]++
			byNode[messages.NodeOf(disk)]++
			if messages.NodeOf(o.replicas[0]) == messages.NodeOf(primary) {
				followsNode[disk]++
			}
		}
	}
	n := len(p.in.Disks)
	share := max(1, p.wantedCopies(t)-1)
	base := len(others) + 1
	first := 1 + slices.IndexFunc(p.in.Disks, func(d Disk) bool { return d.ID == after })
	disks := make([]placement.Disk, n)
	for i := range disks {
		disks[i] = p.diskFor(t, p.in.Disks[(first+i)%n].Disk)
		id := disks[i].ID
		// The criteria are packed into one number, like digits.
		disks[i].Open = ((followsNode[id]*base+follows[id]/share)*base+byNode[messages.NodeOf(id)]/share)*n + i
	}
	return disks
}

// homePrefix marks the Entry of a HomeRoute. No node id has a colon.
const homePrefix = "home:"

// HomeRoute returns the route of the writes with one copy that belong on a disk, because it has other parts of their
// files.
func HomeRoute(t model.Tier, disk string) Route { return Route{Class{Tier: t}, homePrefix + disk} }

// Home returns the disk of a HomeRoute. ok is false for any other route.
func (r Route) Home() (disk string, ok bool) { return strings.CutPrefix(r.Entry, homePrefix) }
