package volumes

import (
	"maps"
	"slices"

	"tiercel/cluster/placement"
)

const (
	// maxLarge limits the volumes that a tier has open for large writes. It may have as many coded ones.
	maxLarge = 256
	// maxPrimaries limits the workers over which the large writes of one entry node are spread.
	maxPrimaries = 4
)

// routeLarge assigns volumes to the large writes of each entry node, and creates those that are missing. Where none can
// be created, the entry node uses the ordinary volumes. plan is nil if the class has no place for a new volume.
func (p *planner) routeLarge(t Class, plan *tierPlan) {
	byPrimary := make(map[string][]*open)
	for _, o := range p.large[t] {
		byPrimary[o.replicas[0]] = append(byPrimary[o.replicas[0]], o)
	}
	for _, entry := range p.in.Entries[t] {
		r := Route{t, entry}
		served := p.routeTo(r, p.primariesFor(p.byNode[entry], plan), byPrimary, plan)
		if !served && t.Scheme.Coded() { // any coded volume is better than replicas
			served = p.routeTo(r, slices.Sorted(maps.Keys(byPrimary)), byPrimary, plan) ||
				plan != nil && p.routeTo(r, plan.leaders[:1], byPrimary, plan)
		}
		if !served {
			p.serveFromOrdinary(r)
		}
	}
	for _, o := range p.large[t] {
		switch cause := p.whyReplace(t, o, plan); {
		case o.usable == nil:
		case cause != "" && len(o.usable.Routes) == 0:
			p.seal(o.usable, cause)
		default:
			p.usable = append(p.usable, *o.usable)
		}
	}
}

// routeTo gives a route a volume on each of the primaries. It reports whether any of them has one, or soon will.
func (p *planner) routeTo(r Route, primaries []string, byPrimary map[string][]*open, plan *tierPlan) (served bool) {
	for _, primary := range primaries {
		volumes := byPrimary[primary]
		if !slices.ContainsFunc(volumes, func(o *open) bool { return p.whyReplace(r.Class, o, plan) == "" }) {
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

// whyReplace returns why a volume for large writes should be sealed, or "" if it should stay.
func (p *planner) whyReplace(t Class, o *open, plan *tierPlan) (cause string) {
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
func (p *planner) serve(r Route, volumes []*open, plan *tierPlan) {
	for _, cause := range []string{"", causeFull} {
		for _, o := range volumes {
			if o.usable != nil && p.whyReplace(r.Class, o, plan) == cause {
				o.usable.Routes = append(o.usable.Routes, r)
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

// primariesFor returns the best-scoring workers that are nearest to an entry node: on its host, else in its
// datacenter, else anywhere.
func (p *planner) primariesFor(entry *Disk, plan *tierPlan) []string {
	if plan == nil || entry == nil {
		return nil
	}
	var byDistance [3][]string
	for _, disk := range plan.leaders {
		distance := 2
		if d := p.byID[disk]; d.Machine() == entry.Machine() {
			distance = 0
		} else if d.DC == entry.DC {
			distance = 1
		}
		byDistance[distance] = append(byDistance[distance], disk)
	}
	for _, disks := range byDistance {
		if len(disks) > 0 {
			slices.Sort(disks)
			from, _ := slices.BinarySearch(disks, entry.ID) // so that entry nodes use different workers
			return slices.Concat(disks[from:], disks[:from])[:min(len(disks), maxPrimaries)]
		}
	}
	return nil
}

// createLarge plans a volume for large writes, which replaces the primary's volumes in old. It returns nil if the
// volume would not stay, or is premature.
func (p *planner) createLarge(t Class, primary string, old []*open, plan *tierPlan) *open {
	if plan == nil || len(old) == 0 && p.countLarge(t) >= maxLarge {
		return nil
	}
	after := primary
	for _, o := range old {
		after = o.replicas[len(o.replicas)-1]
	}
	members, judged := p.pickFrom(p.inTurn(t, after, plan), t, primary, true)
	if len(members) < p.minCopies(t) || p.whyMove(t, members, plan.best) != "" || p.premature(t, members) {
		return nil
	}
	for i := range judged {
		judged[i].Open = p.load[judged[i].ID] // the decision shows the count, not the turn
	}
	if t.Scheme.Coded() {
		members = p.rotateFollowers(members)
	}
	p.actions = append(p.actions, Action{
		Kind: Create, Tier: t.Tier, Scheme: t.Scheme, Large: true, Replicas: members,
		Cause: placement.Decision(judged, p.wanted(t)),
	})
	created := &open{replicas: members}
	p.large[t] = append(p.large[t], created)
	return created
}

// inTurn returns the workers with Open set to the order in which equal ones become followers: round-robin from the
// worker after the given one, and those that already follow their share of the volumes last. Equal workers thus receive
// equal traffic, in whatever order their volumes are created.
func (p *planner) inTurn(t Class, after string, plan *tierPlan) []placement.Disk {
	follows := make(map[string]int)
	for _, o := range p.large[t] {
		if p.whyReplace(t, o, plan) == "" {
			for _, disk := range o.replicas[1:] {
				follows[disk]++
			}
		}
	}
	n, share := len(p.in.Disks), max(1, p.wanted(t)-1)
	first := 1 + slices.IndexFunc(p.in.Disks, func(d Disk) bool { return d.ID == after })
	disks := make([]placement.Disk, n)
	for i := range disks {
		disks[i] = p.within(t, p.in.Disks[(first+i)%n].Disk)
		disks[i].Open = follows[disks[i].ID]/share*n + i
	}
	return disks
}
