package placement

import (
	"cmp"
	"math"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
)

// Location returns where a disk is.
func (d *Disk) Location() durability.Location {
	return durability.Location{DC: d.DC, Rack: d.Rack, Host: d.Machine(), Disk: d.ID}
}

// Locations returns where disks are.
func Locations(disks []*Disk) []durability.Location {
	out := make([]durability.Location, len(disks))
	for i, d := range disks {
		out[i] = d.Location()
	}
	return out
}

// lookUp returns the known disks of some lists.
func lookUp(byID map[string]*Disk, lists ...[]string) (disks []*Disk) {
	for _, id := range slices.Concat(lists...) {
		if d := byID[id]; d != nil {
			disks = append(disks, d)
		}
	}
	return disks
}

// GoalFor returns how to spread a new volume of a scheme over the disks that can take it.
func GoalFor(scheme model.Scheme, domain durability.Level, disks []Disk) durability.Goal {
	// Every goal survives at least Unavailable, so this selects the best one.
	return GoalKeeping(durability.Unavailable, scheme, domain, disks)
}

// GoalKeeping is GoalFor for a volume that should survive at least as much as given.
func GoalKeeping(
	least durability.Survival, scheme model.Scheme, domain durability.Level, disks []Disk,
) durability.Goal {
	// Replicas need only their failure domain. The goal of fragments depends on the disks that are available.
	if !scheme.Coded() {
		return durability.Goal{Shape: durability.Shape{}.By(domain)}
	}
	var t durability.Topology
	for i := range disks {
		// refuse applies the filters of Pick, and only returns a reason.
		if refusal, _ := refuse(&disks[i], 0); refusal == "" {
			t.Add(disks[i].Location())
		}
	}
	return t.Keeping(durability.ShapeOf(scheme, 0).By(domain), least)
}

// choose adds disks to members until there are req.Copies or no disk fits, starting with req.First. It returns nothing
// if req.First cannot be chosen. judged must be ordered by score.
//
// Each round collects the eligible disks that the primary can reach, if any, and of those the least crowded: those that
// share the least with the members so far in hosts, racks and datacenters. amongEquals picks one of them.
func choose(req Request, members []string, judged []Evaluation, byID map[string]*Disk) []string {
	var best []*Evaluation
	for len(members) < req.Copies {
		others := lookUp(byID, req.Existing, members)
		placed := Locations(others)
		leastCut := math.MaxInt
		leastCrowding := 0
		best = best[:0]
		for i := range judged {
			j := &judged[i]
			if j.Refusal != "" || (len(members) == 0 && req.First != "" && j.ID != req.First) {
				continue
			}
			d := byID[j.ID]
			cut := cutPenalty(d, members)
			crowding := req.Goal.Crowding(d.Location(), placed)
			switch order := cmp.Or(cmp.Compare(cut, leastCut), cmp.Compare(crowding, leastCrowding)); {
			case crowding == durability.Forbidden:
			case order < 0:
				best = append(best[:0], j)
				leastCut = cut
				leastCrowding = crowding
			case order == 0:
				best = append(best, j)
			}
		}
		if len(best) == 0 {
			break
		}
		members = append(members, amongEquals(best, others, byID))
	}
	return members
}

// similarType is the largest difference of Terms.Disk that is given up to stay in a group: NVMe for SSD by default.
const similarType = 0.15

// amongEquals chooses one of the disks that spread a volume equally well, which are ordered by score. It prefers the
// group of the other members, then the best score, or a similar score with fewer open volumes.
func amongEquals(equals []*Evaluation, others []*Disk, byID map[string]*Disk) string {
	// best has the highest score in the nearest group so far. next is the choice: best, or a disk that ties with it.
	// Ties are measured against best, so that a chain of small differences cannot add up.
	best := equals[0]
	next := equals[0]
	nearest := byID[best.ID].Distance(others)
	for _, j := range equals[1:] {
		switch distance := byID[j.ID].Distance(others); {
		// Terms.Disk is how well the type of disk suits the tier. A nearer group does not justify a much worse type.
		case distance < nearest && j.Terms.Disk >= equals[0].Terms.Disk-similarType:
			best = j
			next = j
			nearest = distance
		case distance == nearest && j.Open < next.Open && best.Score-j.Score <= SimilarScore:
			next = j
		}
	}
	return next.ID
}
