package volumes

import (
	"cmp"
	"slices"

	"tiercel/cluster/placement"
	"tiercel/messages"
)

// A pool under load gets further volumes, so that writes have somewhere to go while the best disks or their links are
// busy. They are planned by the usual rules, with a ranking in which more disks count as equal.

// spread is the plan for the further volumes of a pool.
type spread struct {
	Demand
	classPlan
	ranking placement.Ranking
}

// tieBreak scales a term of the score down, so that it only orders disks that count as equal.
const tieBreak = 0.01

// spreadOf returns nil if a pool needs no further volumes. plan is that of its best volumes, and may be nil.
func (p *planner) spreadOf(l Pool, plan *classPlan) *spread {
	s := &spread{Demand: p.in.Demand[l], ranking: p.in.Ranking}
	if plan == nil || s.Pressure == Light {
		return nil
	}
	s.best = plan.best
	s.bestPrimaries = plan.bestPrimaries
	// This removes nearly all of the term for free space, so that fuller disks of the same type count as equal.
	if s.Pressure >= Concurrent {
		p.relax(l.Class, s, func(d *Disk, score *messages.DiskScore) float64 {
			return score.StableScore - (1-tieBreak)*score.CostPerByte*float64(min(d.Free, d.Total))
		})
	}
	// If fewer than half of the nodes have one of the best disks, the type of disk stops counting, too.
	if s.Pressure == Backlogged && 2*len(onePerNode(s.bestPrimaries)) < len(p.byNode) {
		p.relax(l.Class, s, func(_ *Disk, score *messages.DiskScore) float64 { return tieBreak * score.StableScore })
	}
	return s
}

// relax gives a spread other stable scores, and the best place and best primaries that follow from them.
func (p *planner) relax(t Class, s *spread, relaxed func(*Disk, *messages.DiskScore) float64) {
	scores := make(map[string]*messages.DiskScore, len(p.in.Disks))
	for i := range p.in.Disks {
		d := &p.in.Disks[i]
		if score := p.in.Ranking[t.Tier][d.ID]; score != nil {
			scores[d.ID] = &messages.DiskScore{
				StableScore: relaxed(d, score), Free: score.Free, DiskType: score.DiskType,
			}
		}
	}
	s.ranking = placement.Ranking{t.Tier: scores}
	defer p.rankBy(s)()
	members, judged := p.pickStable(t, "")
	at := p.placeOf(t, members)
	if !at.asSafeAs(s.best) { // another first member can lead to a worse place
		// Without best primaries, the spread creates no volumes. Load never justifies a less safe place.
		s.best.scores = nil
		s.bestPrimaries = nil
		return
	}
	s.best.scores = at.scores
	s.bestPrimaries = p.primariesLike(t, members[0], judged)
}

// rankBy makes the planner use the ranking of a spread until restore is called.
func (p *planner) rankBy(s *spread) (restore func()) {
	p.ranking = s.ranking
	return func() { p.ranking = p.in.Ranking }
}

// keepSpread moves to plan.forLoad the volumes in plan.move that are well placed by the spread's ranking, at most one
// for each primary. Only their score would have had them sealed.
func (p *planner) keepSpread(t Class, plan *classPlan) {
	s := plan.spread
	if s == nil {
		return
	}
	defer p.rankBy(s)()
	common := commonDisks(plan.stay)
	leads := make(map[string]bool)
	plan.move = slices.DeleteFunc(plan.move, func(o *openVolume) bool {
		if leads[o.replicas[0]] || p.whyMove(t, o.replicas, s.best) != "" {
			return false
		}
		leads[o.replicas[0]] = true
		plan.forLoad = append(plan.forLoad, o)
		// The reserve is a volume that can take writes if a disk fails that all well-placed volumes share. A volume
		// without those disks serves as one, so none has to be created.
		plan.hasReserve = plan.hasReserve || !overlap(o.replicas, common)
		return true
	})
}

// fillSpread creates ordinary volumes until each disk in the spread's bestPrimaries has one, or the demand is met. The
// nodes take turns, and the disks with the fewest volumes come first.
func (p *planner) fillSpread(t Class, plan *classPlan) {
	s := plan.spread
	defer p.rankBy(s)()
	leaders := slices.Clone(s.bestPrimaries)
	// led counts the primaries on each node, and held the members on each disk.
	led := make(map[string]int)
	held := make(map[string]int)
	volumes := slices.Concat(plan.stay, plan.forLoad)
	primaries := make(map[string]bool)
	count := func(members []string) {
		primaries[members[0]] = true
		led[messages.NodeOf(members[0])]++
		for _, disk := range members {
			held[disk]++
		}
	}
	for _, o := range volumes {
		count(o.replicas)
	}
	leaders = slices.DeleteFunc(leaders, func(disk string) bool { return primaries[disk] })
	for len(leaders) > 0 && len(volumes) < min(s.Volumes, maxVolumes) && p.mayPick(Pool{Class: t}) {
		lead := slices.MinFunc(leaders, func(a, b string) int {
			return cmp.Or(cmp.Compare(led[messages.NodeOf(a)], led[messages.NodeOf(b)]), cmp.Compare(held[a], held[b]))
		})
		leaders = slices.DeleteFunc(leaders, func(disk string) bool { return disk == lead })
		if members := p.createInTurn(Pool{Class: t}, lead, lead, volumes, s.best); members != nil {
			volumes = append(volumes, &openVolume{replicas: members})
			count(members)
		}
	}
}

// localPrimary returns a disk on the host of an entry node under load, if that host has none of the best disks and
// these can all be followers. That saves each write a hop. s may be nil.
func (p *planner) localPrimary(r Route, plan *classPlan, s *spread, byPrimary map[string][]*openVolume) []string {
	if s == nil || s.Pressure < Concurrent || !slices.Contains(s.Entries, r.Entry) {
		return nil
	}
	local := func(disk string) bool { return p.byID[disk].Machine() == p.byNode[r.Entry].Machine() }
	for _, disk := range preferOpen(p.nearest(r.Entry, &s.classPlan), byPrimary) {
		if !local(disk) || slices.ContainsFunc(plan.bestPrimaries, local) {
			break
		}
		// The disk takes the place of the lowest-scoring member of the best place, so it must not be clearly worse.
		if slices.Min(plan.best.scores)-p.stableScore(r.Class, p.byID[disk]) < clearlyHigher {
			return []string{disk}
		}
	}
	return nil
}

// spreadLarge gives the entry nodes under load a volume on each of the nearest best primaries of the spread, which may
// be nil. A volume from localPrimary, in which the best disks follow a lesser primary, does not count as one of those,
// because all entry nodes share its followers.
func (p *planner) spreadLarge(t Class, plan *classPlan, s *spread, byPrimary map[string][]*openVolume) {
	if s == nil {
		return
	}
	for _, o := range p.large[t] {
		primary := o.replicas[0]
		// This recognizes a volume from localPrimary: it already has a route, although its primary is clearly worse
		// than the best disk. Hiding it from byPrimary lets routeTo create another one on that primary.
		if o.usable != nil && len(o.usable.Routes) > 0 && s.Pressure >= Concurrent &&
			plan.best.scores[0]-p.stableScore(t, p.byID[primary]) >= clearlyHigher {
			byPrimary[primary] = slices.DeleteFunc(byPrimary[primary],
				func(other *openVolume) bool { return other == o })
		}
	}
	defer p.rankBy(s)()
	for _, entry := range s.Entries {
		primaries := preferOpen(p.nearest(entry, &s.classPlan), byPrimary)
		// Each entry node gets an equal share of maxVolumes, so that the first ones cannot use up the limit.
		most := min(len(primaries), s.Volumes, maxVolumes/len(p.in.Entries[t]))
		p.routeTo(Route{t, entry}, primaries[:most], byPrimary, &s.classPlan)
	}
}

// setDeficit sets the Deficit of a volume that would move to a better place if there were no load. A volume with a
// Deficit takes writes only while the better ones are busy. It counts in steps of clearlyHigher, so that volumes with
// similar scores tie and share the writes.
func (p *planner) setDeficit(t Class, o *openVolume, plan *classPlan) {
	if o.usable == nil || plan == nil || p.whyMove(t, o.replicas, plan.best) != CauseHigherScore {
		return
	}
	sum := 0.0
	for i, score := range p.placeOf(t, o.replicas).scores {
		sum += plan.best.scores[i] - score
	}
	o.usable.Deficit = 1 + int(sum/clearlyHigher)
}

// onePerNode returns the first disk of each node.
func onePerNode(disks []string) (first []string) {
	seen := make(map[string]bool)
	for _, disk := range disks {
		if node := messages.NodeOf(disk); !seen[node] {
			seen[node] = true
			first = append(first, disk)
		}
	}
	return first
}
