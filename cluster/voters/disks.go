package voters

import (
	"slices"

	"tiercel/cluster/election"
	"tiercel/messages"
)

// moveToSSD returns the next step of replacing one voter on a hard disk by a worker on an SSD, because every write
// waits for the voters' disks. If there is no such pair, it only removes the learners.
func moveToSSD(in Input, byID map[uint64]election.Candidate) *Change {
	from, to := nextMove(in, byID)
	if from == 0 {
		return grow(in, in.Voters, nil, nil, 0)
	}
	silent := func(id uint64) bool { return id != in.Self && !in.Progress[id].GetRecentlyActive() }
	change := grow(in, except(in.Voters, from), []uint64{from}, []election.Candidate{byID[to]}, 1)
	if change == nil || slices.ContainsFunc(in.Voters, silent) {
		return nil
	}
	change.Cause = "the vote of " + byID[from].Node + " moves from a hard disk to the SSD of " + byID[to].Node
	return change
}

// MoveDue reports whether a vote has yet to move to an SSD.
func MoveDue(in Input) bool {
	from, _ := nextMove(in, byRaftID(in.Workers))
	return from != 0
}

// nextMove returns the Raft ids of a voter on a hard disk and of its replacement, or zeros.
//
// A move is optional, so there is none while any voter is impaired. The master is never replaced: it first hands over
// to a voter on an SSD. Each move lowers the number of voters on hard disks, so the moves end.
func nextMove(in Input, byID map[uint64]election.Candidate) (from, to uint64) {
	movable := func(id uint64) bool { return id != in.Self && byID[id].DiskType == "hdd" }
	impaired := func(id uint64) bool { return byID[id].State != messages.WorkerState_HEALTHY || byID[id].Maintenance }
	if !slices.ContainsFunc(in.Voters, movable) || slices.ContainsFunc(in.Voters, impaired) {
		return 0, 0
	}
	var ssds []election.Candidate
	for _, c := range in.Workers {
		if hasGoodSSD(c, slices.Contains(in.Learners, c.RaftID)) {
			ssds = append(ssds, c)
		}
	}
	in.Workers = ssds
	for _, c := range fit(in, byID) {
		for _, id := range in.Voters {
			if movable(id) && keepsSpread(byID, except(in.Voters, id), byID[id], c) {
				return id, c.RaftID
			}
		}
	}
	return 0, 0
}

func except(ids []uint64, id uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
}

// hasGoodSSD reports whether a vote may move to c. Speed and free space count only before it is a learner: fetching the
// catalog lowers both, and the move would start over and over.
func hasGoodSSD(c election.Candidate, learner bool) bool {
	return (c.DiskType == "ssd" || c.DiskType == "nvme") && !c.Maintenance && !c.Leaving &&
		(learner || !c.SlowDisk && election.FreeClass(c.Free, c.Total) > 0)
}

// keepsSpread reports whether next can replace old without putting more votes into one host, rack or datacenter. A
// worker without a rack may be in any rack.
func keepsSpread(byID map[uint64]election.Candidate, stay []uint64, old, next election.Candidate) bool {
	return next.DC == old.DC && !slices.ContainsFunc(stay, func(id uint64) bool {
		other := byID[id]
		sharesRack := other.DC == next.DC && (other.Rack == next.Rack || other.Rack == "" || next.Rack == "")
		return hostOf(other) == hostOf(next) || next.Rack != old.Rack && sharesRack
	})
}
