package replication

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// known returns the disks among ids that the catalog has.
func (p *planner) known(ids []string) []*placement.Disk {
	disks := make([]*placement.Disk, 0, len(ids))
	for _, id := range ids {
		if d := p.disks[id]; d != nil {
			disks = append(disks, &d.Disk)
		}
	}
	return disks
}

// locations returns where the known ones of some disks are.
func (p *planner) locations(ids []string) []durability.Location {
	return placement.Locations(p.known(ids))
}

// domain returns the failure domain of new volumes.
func (p *planner) domain() durability.Level { return durability.DomainIn(p.cluster) }

// domainsOf returns in how many failure domains some members of a volume are.
func (p *planner) domainsOf(v *volume, lists ...[]*messages.VolumeMember) int {
	members := make([]durability.Location, 0, 8)
	for _, list := range lists {
		for _, m := range list {
			if d := p.disks[m.Disk]; d != nil {
				members = append(members, d.Location())
			}
		}
	}
	return durability.Domains(members)[v.domain]
}

// survival returns what a volume survives if v has its copies on these disks, and the other fragments stay as they are.
func (p *planner) survival(v *volume, disks []string) durability.Survival {
	// Further copies of the same fragment do not count, because a read needs distinct fragments.
	if v.coded() {
		disks = append(v.otherSources(), disks[:min(len(disks), 1)]...)
	}
	return durability.Of(v.row.Scheme().Data(), p.locations(disks))
}

func (v *volume) shape() durability.Shape {
	return durability.ShapeOf(v.row.Scheme(), v.wanted).By(v.domain)
}

// goal returns how to spread a volume, and whether it would then survive more than now.
func (p *planner) goal(v *volume) (_ durability.Goal, narrow bool) {
	return p.holders.Above(v.shape(), v.survives)
}

// one returns 1 for true and 0 for false.
func one(counts bool) int {
	if counts {
		return 1
	}
	return 0
}

func without(disks []string, disk string) []string {
	return slices.DeleteFunc(slices.Clone(disks), func(n string) bool { return n == disk })
}

func usedShare(free float64, total uint64) float64 {
	if total == 0 {
		return 0
	}
	return min(1, max(0, 1-free/float64(total)))
}

// spreadsAsWell reports whether a member on the disk to is spread as well as one on from, given the other members.
// Unless anyGroup is true, it must also be at least as close to their placement.Group.
func (p *planner) spreadsAsWell(goal durability.Goal, from, to string, others []*placement.Disk, anyGroup bool) bool {
	a := p.disks[from]
	b := p.disks[to]
	return (anyGroup || b.Distance(others) <= a.Distance(others)) &&
		goal.Gain(a.Location(), b.Location(), placement.Locations(others)) >= 0
}
