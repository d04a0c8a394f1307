package voters

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/election"
	"tiercel/messages"
)

// move returns the next step of the replacement that nextMove finds. If there is none, it only removes the learners.
func move(in Input, byID map[uint64]election.Candidate) *Change {
	from, to, why := nextMove(in, byID)
	if from == 0 {
		return grow(in, in.Voters, nil, nil, 0)
	}
	// No vote moves while a voter is silent. The log shows that much sooner than the worker's state, which nextMove
	// checks.
	silent := func(id uint64) bool { return id != in.Self && !in.Progress[id].GetRecentlyActive() }
	change := grow(in, except(in.Voters, from), []uint64{from}, []election.Candidate{byID[to]}, 1)
	if change == nil || slices.ContainsFunc(in.Voters, silent) {
		return nil
	}
	change.Cause = "the vote of " + byID[from].Node + " moves " + why + " " + byID[to].Node
	return change
}

// MoveDue reports whether a vote has yet to move to another rack or to an SSD.
func MoveDue(in Input) bool {
	from, _, _ := nextMove(in, byRaftID(in.Workers))
	return from != 0
}

// nextMove returns the Raft ids of a voter and of its replacement, or zeros. Votes move until the log survives as much
// as it can. Then they move from hard disks to SSDs in the same datacenter, because every write waits for the voters'
// disks. The second kind of move never crowds the voters, so the moves end.
//
// A move is optional, so there is none while any voter is impaired. The master is never replaced: it first hands over
// to a voter on an SSD, and a crowded rack also has another voter.
func nextMove(in Input, byID map[uint64]election.Candidate) (from, to uint64, why string) {
	impaired := func(id uint64) bool { return byID[id].State != messages.WorkerState_HEALTHY || byID[id].Maintenance }
	if slices.ContainsFunc(in.Voters, impaired) {
		return 0, 0, ""
	}
	in.Workers = slices.DeleteFunc(slices.Clone(in.Workers), func(c election.Candidate) bool {
		return c.Maintenance || c.Leaving || c.State != messages.WorkerState_HEALTHY
	})
	shape := durability.Quorum(len(in.Voters))
	voters := locations(byID, in.Voters)
	// narrow is true if as many voters on other workers would survive the loss of more hosts, racks or datacenters.
	goal, narrow := topologyOf(voters, in.Workers).Above(shape, durability.Of(shape.Need, voters))
	// find sets from and to to the first acceptable pair whose exchange lowers the crowding by at least leastGain.
	find := func(wanted func(old, next election.Candidate) bool, leastGain int) bool {
		for _, c := range fit(in, byID) {
			for _, id := range except(in.Voters, in.Self) {
				others := locations(byID, except(in.Voters, id))
				if wanted(byID[id], c) && goal.Gain(locationOf(byID[id]), locationOf(c), others) >= leastGain {
					from = id
					to = c.RaftID
					return true
				}
			}
		}
		return false
	}
	labeled := func(old, next election.Candidate) bool { // a worker without a label may be anywhere
		return (next.Rack != "" || old.Rack == "") && (next.DC != "" || old.DC == "")
	}
	if narrow && find(labeled, 1) {
		return from, to, "to a rack or datacenter with fewer voters, to"
	}
	onHDD := func(id uint64) bool { return byID[id].DiskType == "hdd" }
	faster := func(old, next election.Candidate) bool {
		return old.DiskType == "hdd" && next.DC == old.DC &&
			hasGoodSSD(next, slices.Contains(in.Learners, next.RaftID)) && labeled(old, next)
	}
	// A move to an SSD need not improve the spread, so a gain of 0 is enough.
	if slices.ContainsFunc(in.Voters, onHDD) && find(faster, 0) {
		return from, to, "from a hard disk to the SSD of"
	}
	return 0, 0, ""
}

func except(ids []uint64, id uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
}

// hasGoodSSD reports whether a vote may move to c. Speed and free space count only before it is a learner: fetching the
// catalog lowers both, and the move would start over and over.
func hasGoodSSD(c election.Candidate, learner bool) bool {
	// FreeClass is 0 below 5 % of free space.
	return (c.DiskType == "ssd" || c.DiskType == "nvme") &&
		(learner || (!c.SlowDisk && election.FreeClass(c.Free, c.Total) > 0))
}
