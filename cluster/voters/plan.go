package voters

import (
	"cmp"
	"fmt"
	"slices"

	"tiercel/cluster/election"
	"tiercel/messages"
)

// Input is what Plan looks at.
type Input struct {
	Workers  []election.Candidate // every worker that the log knows
	Voters   []uint64             // Raft ids
	Learners []uint64
	Joint    bool   // a configuration change is in progress
	Self     uint64 // the master's
	Failover bool   // licensed
	Progress map[uint64]*messages.LogProgress
	// OneCopy is true if an operator or the licence accepts writes of tier 1 with one copy.
	OneCopy bool
}

// Change is the next set of voters and learners.
type Change struct {
	Voters, Learners []uint64
	AllowFewer       bool
	Cause            string
}

// gone reports whether a worker was removed, or has been down for so long that it is decommissioned.
func gone(s messages.WorkerState) bool {
	return s == messages.WorkerState_LEFT || s == messages.WorkerState_DECOMMISSIONED
}

// Size is how many nodes vote in a cluster of n hosts.
func Size(n int, failover bool) int {
	switch {
	case !failover || n < 3:
		return 1
	case n < 5:
		return 3
	}
	return 5
}

// Plan returns the next change, or nil. One at a time: newcomers first learn, and
// vote when they have caught up.
func Plan(in Input) *Change {
	if in.Joint || len(in.Voters) == 0 {
		return nil
	}
	byID := byRaftID(in.Workers)
	hosts := make(map[string]bool)
	for _, w := range in.Workers {
		if !gone(w.State) {
			hosts[hostOf(w)] = true
		}
	}
	// left has the lost voters, which are to be replaced: removed, decommissioned or unknown. An unreachable one stays.
	var stay, left []uint64
	for _, id := range in.Voters {
		// An unknown id belonged to a node that lost its log and came back with a new id.
		if w, known := byID[id]; (known && gone(w.State)) || (!known && id != in.Self) {
			left = append(left, id)
		} else {
			stay = append(stay, id)
		}
	}
	// Lost hosts never lower the size; only smaller does, after a removal.
	size := max(Size(len(hosts), in.Failover), len(in.Voters))
	// Three voters do not grow to five if those would survive fewer lost racks or datacenters.
	if size == 5 && len(in.Voters) <= 3 && fiveAreWeaker(in, byID, stay) {
		size = 3
	}
	need := size - len(stay)
	_, _, shared := byHost(in.Self, byID, in.Voters, nil) // lost voters included
	// The set is complete and on separate hosts, so only an optional move remains.
	if size > 1 && need == 0 && len(shared) == 0 {
		return move(in, byID)
	}
	// candidates are on hosts without a voter, and crowded has the other fit workers. doubled has the surplus voters of
	// hosts that have several.
	candidates, crowded, doubled := byHost(in.Self, byID, stay, fit(in, byID))
	candidates, _ = spread(locations(byID, stay), candidates, size)
	// wiped is true if a lost voter has no row, because its node has come back under a new Raft id. That node may be
	// the only candidate, although its host has another voter.
	wiped := slices.ContainsFunc(left, func(id uint64) bool { return byID[id].Node == "" })
	if size == 1 && len(candidates) == 0 {
		candidates = crowded // a second disk still protects the log
	} else if lack := len(left) - len(candidates); lack > 0 && (len(shared) > 0 || (wiped && len(hosts) < size)) {
		// These voters share hosts already. A replacement on such a host is better than none.
		candidates = append(candidates, crowded[:min(lack, len(crowded))]...)
	}
	if size == 1 {
		return standby(in, byID, candidates, stay)
	}
	if c := smaller(in, byID, stay, left, candidates, need); c != nil {
		return c
	}
	// A voter that shares its host with another one is replaced as soon as a further host has a candidate.
	doubled = doubled[:min(len(doubled), max(0, len(candidates)-need))]
	stay = slices.DeleteFunc(stay, func(id uint64) bool { return slices.Contains(doubled, id) })
	// If only some lost voters can be replaced, those with a candidate on their own host go first.
	elsewhere := func(id uint64) int {
		sameHost := func(c election.Candidate) bool { return hostOf(c) == hostOf(byID[id]) }
		if slices.ContainsFunc(candidates, sameHost) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(left, func(a, b uint64) int { return elsewhere(a) - elsewhere(b) })
	return grow(in, stay, append(left, doubled...), candidates, need+len(doubled))
}

func byRaftID(workers []election.Candidate) map[uint64]election.Candidate {
	byID := make(map[uint64]election.Candidate, len(workers))
	for _, w := range workers {
		if w.RaftID != 0 {
			byID[w.RaftID] = w
		}
	}
	return byID
}

// hostOf returns the host of a worker. One without a label counts as a separate host; the NUL keeps its id from
// matching a label.
func hostOf(w election.Candidate) string { return cmp.Or(w.Host, "\x00"+w.Node) }

// byHost splits the candidates into the best one of each host without a voter, and the others. doubled has the voters
// that share their host with the master or with an earlier voter.
func byHost(
	self uint64, byID map[uint64]election.Candidate, stay []uint64, candidates []election.Candidate,
) (best, crowded []election.Candidate, doubled []uint64) {
	taken := map[string]bool{hostOf(byID[self]): slices.Contains(stay, self)}
	for _, id := range stay {
		if id != self && taken[hostOf(byID[id])] {
			doubled = append(doubled, id)
		}
		taken[hostOf(byID[id])] = true
	}
	for _, c := range candidates {
		if taken[hostOf(c)] {
			crowded = append(crowded, c)
		} else {
			best = append(best, c)
			taken[hostOf(c)] = true
		}
	}
	return best, crowded, doubled
}

// fit returns the healthy workers that do not vote: learners first, then by rank, and hosts in maintenance last.
// Preferring learners keeps a change of rank from restarting a promotion.
func fit(in Input, byID map[uint64]election.Candidate) []election.Candidate {
	var out []election.Candidate
	for _, w := range in.Workers {
		if w.RaftID != 0 && w.State == messages.WorkerState_HEALTHY && !slices.Contains(in.Voters, w.RaftID) &&
			byID[w.RaftID].Node == w.Node {
			// election.Compare ranks the candidates for master, and puts those last that have no vote or no licence to
			// lead. These fields are set so that it ranks each worker as if it were a voter already.
			w.Voter = true
			w.Licensed = true
			out = append(out, w)
		}
	}
	group := func(c election.Candidate) int {
		switch {
		case c.Maintenance:
			return 2
		case slices.Contains(in.Learners, c.RaftID):
			return 0
		}
		return 1
	}
	slices.SortFunc(out, func(a, b election.Candidate) int {
		return cmp.Or(cmp.Compare(group(a), group(b)), election.Compare(a, b), cmp.Compare(a.Node, b.Node))
	})
	return out
}

// standby keeps one learner in addition to a single voter, so that a manual takeover has a copy of the log.
func standby(in Input, byID map[uint64]election.Candidate, candidates []election.Candidate, stay []uint64) *Change {
	if len(stay) == 0 {
		return nil
	}
	if len(candidates) == 0 {
		// Writes of tier 1 wait for a standby. Without one they would depend on this log alone, so a standby that is
		// merely down stays, however long that lasts.
		var alone *Change
		for _, id := range in.Learners {
			switch w, known := byID[id]; {
			// The standby is dropped if an operator has removed it. A decommissioned one is dropped only if writes with
			// one copy are accepted anyway.
			case known && w.State == messages.WorkerState_LEFT, known && gone(w.State) && in.OneCopy:
				alone = &Change{Voters: in.Voters, Cause: w.Node + " is gone and nobody else can stand by"}
			case known:
				return nil
			}
		}
		return alone
	}
	return withLearners(in, []uint64{candidates[0].RaftID}, candidates[0].Node+" stands by")
}

// withLearners returns the next change towards the wanted learners, or nil. A sole voter keeps its other learners until
// a wanted one has caught up, because a takeover needs one of their logs.
func withLearners(in Input, want []uint64, cause string) *Change {
	if len(in.Voters) == 1 && !slices.ContainsFunc(want, in.hasCaughtUp) {
		want = slices.Compact(sorted(slices.Concat(want, in.Learners)))
	}
	if slices.Equal(sorted(want), sorted(in.Learners)) {
		return nil
	}
	return &Change{Voters: in.Voters, Learners: want, Cause: cause}
}

// hasCaughtUp reports whether id is a learner that is in contact, and near the end of the log.
func (in Input) hasCaughtUp(id uint64) bool {
	return slices.Contains(in.Learners, id) && in.Progress[id].GetCaughtUp() && in.Progress[id].GetRecentlyActive()
}

// grow adds need missing voters as learners. When all have caught up, it promotes them together, and removes as many of
// the voters in left. stay has the voters that remain in any case.
func grow(in Input, stay, left []uint64, candidates []election.Candidate, need int) *Change {
	if need <= 0 {
		if len(in.Learners) > 0 {
			return &Change{Voters: in.Voters, Cause: "learners that are not needed"}
		}
		return nil
	}
	if len(candidates) < need {
		// There are too few candidates for the whole size, and a part of the growth could leave an even number of
		// voters. So only lost voters are replaced, as many as possible.
		if need = min(len(candidates), len(left)); need == 0 {
			return nil
		}
	}
	var chosen []uint64
	ready := true
	for _, c := range candidates[:need] {
		chosen = append(chosen, c.RaftID)
		ready = ready && in.hasCaughtUp(c.RaftID)
	}
	if !ready {
		return withLearners(in, chosen, fmt.Sprintf("missing voters: %d", need))
	}
	next := slices.Concat(stay, chosen)
	// A lost voter stays in the set until it has a replacement.
	next = append(next, left[min(len(left), len(chosen)):]...)
	return &Change{Voters: next, Cause: fmt.Sprintf("promoted learners: %d, replaced voters: %d", need, len(left))}
}

// smaller shrinks the set if an operator has removed voters and there are too few replacements. Nothing else shrinks
// it.
func smaller(
	in Input, byID map[uint64]election.Candidate, stay, left []uint64, candidates []election.Candidate, need int,
) *Change {
	removed := 0
	for _, id := range left {
		if byID[id].State == messages.WorkerState_LEFT {
			removed++
		}
	}
	// The set keeps its size if no operator has removed a voter, or if all lost voters can be replaced. A master that
	// is lost itself does not shrink the set, because each smaller set includes the master.
	if removed == 0 || need <= 0 || len(candidates) >= len(left) || !slices.Contains(stay, in.Self) {
		return nil
	}
	// Five voters become three. A lost voter that is only decommissioned goes, too, unless there is a candidate: three
	// working voters of three survive a fault, and three of five do not.
	if len(stay) >= 3 && (removed == len(left) || len(candidates) == 0) {
		return &Change{Voters: bestThree(in.Self, byID, stay), AllowFewer: true, Cause: "voters have left permanently"}
	}
	if removed < len(left) {
		return nil // the others may return, and a single voter would end automatic failover
	}
	// Fewer than three voters remain. Two would survive no failure, so the master votes alone and the other stands by.
	next := &Change{Voters: []uint64{in.Self}, AllowFewer: true, Cause: "voters have left permanently"}
	for _, id := range stay {
		if id != in.Self {
			next.Learners = append(next.Learners, id)
		}
	}
	return next
}

func sorted(ids []uint64) []uint64 { return slices.Sorted(slices.Values(ids)) }
