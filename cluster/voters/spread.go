package voters

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/election"
)

func locationOf(c election.Candidate) durability.Location {
	return durability.Location{DC: c.DC, Rack: c.Rack, Host: hostOf(c), Disk: c.Node}
}

func locations(byID map[uint64]election.Candidate, ids []uint64) (out []durability.Location) {
	for _, id := range ids {
		out = append(out, locationOf(byID[id]))
	}
	return out
}

func topologyOf(voters []durability.Location, candidates []election.Candidate) *durability.Topology {
	t := &durability.Topology{}
	for _, at := range voters {
		t.Add(at)
	}
	for _, c := range candidates {
		t.Add(locationOf(c))
	}
	return t
}

// spread reorders candidates so that the first ones complete the voters that stay to the best-spread set of a size.
// Equal candidates keep their order, and those in maintenance stay last. It also returns what that set survives.
func spread(
	stay []durability.Location, candidates []election.Candidate, size int,
) (ordered []election.Candidate, survives durability.Survival) {
	goal, rest := topologyOf(stay, candidates).Best(durability.Quorum(size)), slices.Clone(candidates)
	for len(stay) < size && len(rest) > 0 {
		var among []durability.Location
		for _, c := range rest {
			if c.Maintenance == rest[0].Maintenance {
				among = append(among, locationOf(c))
			}
		}
		i := max(0, goal.LeastCrowded(among, stay))
		stay, ordered = append(slices.Clip(stay), among[i]), append(ordered, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
	return append(ordered, rest...), durability.Of(goal.Need, stay)
}

// growthWeakens reports whether a larger set of voters would survive less than one of the present size. For example,
// three voters in three racks survive the loss of any rack, but five do not if three of them must share one.
func growthWeakens(in Input, byID map[uint64]election.Candidate, stay []uint64, size int) bool {
	candidates, _, _ := byHost(in.Self, byID, stay, fit(in, byID))
	_, larger := spread(locations(byID, stay), candidates, size)
	_, same := spread(locations(byID, stay), candidates, len(in.Voters))
	return len(stay)+len(candidates) >= size && !larger.Keeps(same)
}
