package voters

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/election"
	"tiercel/messages"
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
	goal := topologyOf(stay, candidates).Best(durability.Quorum(size))
	rest := slices.Clone(candidates)
	for len(stay) < size && len(rest) > 0 {
		var among []durability.Location
		for _, c := range rest {
			// Candidates in maintenance are sorted last, so among is a prefix of rest, and i indexes both.
			if c.Maintenance == rest[0].Maintenance {
				among = append(among, locationOf(c))
			}
		}
		// LeastCrowded returns -1 if the goal forbids all of them. The first one is taken then.
		i := max(0, goal.LeastCrowded(among, stay))
		stay = append(slices.Clip(stay), among[i])
		ordered = append(ordered, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
	return append(ordered, rest...), durability.Of(goal.Need, stay)
}

// fiveAreWeaker reports whether five voters would survive less than three. For example, three voters in three racks
// survive the loss of any rack, but five do not if three of them must share one.
//
// Five voters never shrink to three by themselves. So it checks both the present candidates, and all workers including
// those that are down and may return.
func fiveAreWeaker(in Input, byID map[uint64]election.Candidate, stay []uint64) bool {
	all := topologyOf(nil, slices.DeleteFunc(slices.Clone(in.Workers),
		func(c election.Candidate) bool { return c.State == messages.WorkerState_LEFT }))
	if !all.Best(durability.Quorum(5)).Survives.Keeps(all.Best(durability.Quorum(3)).Survives) {
		return true
	}
	candidates, _, _ := byHost(in.Self, byID, stay, fit(in, byID))
	_, five := spread(locations(byID, stay), candidates, 5)
	_, three := spread(locations(byID, stay), candidates, 3)
	// With fewer than five, five describes an incomplete set and proves nothing. grow then adds no voters anyway.
	return len(stay)+len(candidates) >= 5 && !five.Keeps(three)
}

// bestThree returns the master and the two other voters with which it survives the most.
func bestThree(self uint64, byID map[uint64]election.Candidate, voters []uint64) []uint64 {
	var others []election.Candidate
	for _, id := range except(voters, self) {
		others = append(others, byID[id])
	}
	others, _ = spread(locations(byID, []uint64{self}), others, 3)
	return []uint64{self, others[0].RaftID, others[1].RaftID}
}
