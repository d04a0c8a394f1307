package volumes

import "tiercel/cluster/durability"

// Open volumes avoid full and slow disks, even at the cost of a copy or a rack. A record that is moved there from a
// wider volume would survive less, but it must move if a full disk is to be freed. So such moves get a widest volume,
// which uses those disks, too, and takes no writes of clients. It also serves records that would lose a host or a rack
// where new volumes give that up for a larger domain.

// Owed is what a moved record needs of a widest volume.
type Owed struct {
	Survives durability.Survival
	// SharesHosts is true if that takes several members on one host. See durability.Topology.ForMove.
	SharesHosts bool
}

const causeNotWider = "the other volumes of its tier survive as much"

// planWidest returns where the volume of a widest class goes, or nil if it would survive no more than the others. It
// uses full and slow disks only as far as that gains something.
func (p *planner) planWidest(t Class) *classPlan {
	usual := Class{Tier: t.Tier, Scheme: t.Scheme}
	members, _, _ := p.bestMembers(usual)
	at := p.placeOf(usual, members)
	if p.whyNotCoded(usual, at) != "" {
		at.survives = durability.Unavailable
	}
	at.owes = !at.survives.Keeps(p.in.Owed[t].Survives)
	var plan *classPlan
	least := withinClass
	for r := withinClass; r <= ontoSlowDisks; r++ {
		p.fullness[t] = r
		members, _ = p.pickStable(t, "")
		wider := p.placeOf(t, members)
		if len(members) >= p.minCopies(t) && wider.widerThan(at) {
			at = wider
			least = r
			plan = &classPlan{best: wider, bestPrimaries: members[:1]}
		}
	}
	p.fullness[t] = least
	return plan
}
