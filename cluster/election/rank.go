package election

import (
	"cmp"
	"slices"
	"time"

	"tiercel/messages"
)

// Candidate is what the ranking looks at.
type Candidate struct {
	Node     string
	Host     string // failure domain; empty: a separate host
	Rack, DC string
	RaftID   uint64
	State    messages.WorkerState
	Licensed bool
	Voter    bool
	DiskType string // under the data directory: nvme, ssd, hdd
	SlowDisk bool   // its disk, or its link, is much slower than the others at the moment
	Free     uint64 // bytes
	Total    uint64 // bytes
	Distant  bool   // it is much farther from a majority of the voters than another voter; see MarkDistant

	Maintenance bool // its host may be stopped at any moment
	Leaving     bool // it is being drained, or its disk is failing
}

// diskWorth orders disk types. A node with an HDD can still be master. An unknown type is worth 0.
var diskWorth = map[string]int{"nvme": 3, "ssd": 2, "hdd": 1}

// FreeClass is the free capacity in classes: 0 under 5 % free, then 1, and 2 from
// 25 %, so that a candidate's class changes seldom.
func FreeClass(free, total uint64) int {
	switch {
	case total == 0 || free < total/20:
		return 0
	case free < total/4:
		return 1
	}
	return 2
}

// Refusal returns why a candidate cannot be master, or "".
func (c Candidate) Refusal() string {
	switch {
	case !c.Voter:
		return "it does not vote"
	case !c.Licensed:
		return "its licence has no failover"
	case c.State == messages.WorkerState_LEFT || c.State == messages.WorkerState_DECOMMISSIONED ||
		c.State == messages.WorkerState_UNREACHABLE:
		return "it is " + messages.StateName(c.State)
	}
	return ""
}

// Compare is negative if a is the better master. It compares only coarse properties, which together are a candidate's
// class. Zero means the same class, within which the master never hands over.
func Compare(a, b Candidate) int {
	return cmp.Or(
		cmp.Compare(one(a.Refusal() != ""), one(b.Refusal() != "")),
		// The states are ordered from healthy to left. For disk and capacity more is better, so a and b swap.
		cmp.Compare(a.State, b.State),
		cmp.Compare(one(a.Maintenance), one(b.Maintenance)),
		cmp.Compare(one(a.SlowDisk), one(b.SlowDisk)),
		cmp.Compare(diskWorth[b.DiskType], diskWorth[a.DiskType]),
		cmp.Compare(FreeClass(b.Free, b.Total), FreeClass(a.Free, a.Total)),
		cmp.Compare(one(a.Distant), one(b.Distant)),
	)
}

// ShouldHandOver reports whether the master should hand over to best, which must be of a better class. A master that an
// operator promoted stays, unless it is unhealthy or in maintenance, or its disk is slow or nearly full.
func ShouldHandOver(self, best Candidate, promoted bool) bool {
	if promoted && self.State == messages.WorkerState_HEALTHY && !self.SlowDisk && !self.Maintenance &&
		FreeClass(self.Free, self.Total) > 0 {
		return false
	}
	return best.Node != self.Node && best.Refusal() == "" && Compare(best, self) < 0
}

// Successor returns the candidate that the master should hand over to, or false if it should stay. tried lists the
// nodes of earlier attempts, the most recent last. A master in maintenance cannot wait for the best candidate, which
// may be dead or behind, so it tries the better ones in turn. It chooses one in maintenance only if all of them are.
func Successor(self Candidate, candidates []Candidate, promoted bool, tried []string) (Candidate, bool) {
	better := slices.DeleteFunc(slices.Clone(candidates),
		func(c Candidate) bool { return !ShouldHandOver(self, c, promoted) })
	if len(better) == 0 {
		return Candidate{}, false
	}
	turn := func(c Candidate) int {
		switch {
		case !self.Maintenance:
			return 0
		case c.Maintenance:
			return len(tried) // after all others
		}
		// An untried candidate gets -1 and comes first, followed by the one that was tried longest ago.
		return slices.Index(tried, c.Node)
	}
	return slices.MinFunc(better, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(turn(a), turn(b)), Compare(a, b), cmp.Compare(a.Node, b.Node))
	}), true
}

func one(holds bool) int {
	if holds {
		return 1
	}
	return 0
}

// Rank orders candidates, the best first, ties by node id; those that cannot be
// master come last with the reason.
func Rank(candidates []Candidate) []*messages.Candidate {
	sorted := slices.Clone(candidates)
	slices.SortFunc(sorted, func(a, b Candidate) int { return cmp.Or(Compare(a, b), cmp.Compare(a.Node, b.Node)) })
	out := make([]*messages.Candidate, len(sorted))
	for i, c := range sorted {
		terms := map[string]float64{
			"health": float64(messages.WorkerState_LEFT-c.State) /
				float64(messages.WorkerState_LEFT-messages.WorkerState_HEALTHY),
			"disk": float64(diskWorth[c.DiskType]) / 3, "free_class": float64(FreeClass(c.Free, c.Total)) / 2,
			"disk_speed": float64(1 - one(c.SlowDisk)), "near_majority": float64(1 - one(c.Distant)),
		}
		out[i] = &messages.Candidate{
			Node: c.Node, RaftId: c.RaftID, Rank: uint32(i), Refusal: c.Refusal(), Terms: terms,
			// Only for display. The ranking compares the terms one by one.
			Score: 0.5*terms["health"] + 0.3*terms["disk"] + 0.2*terms["free_class"],
		}
	}
	return out
}

// CampaignDelay returns how long a candidate waits to campaign after the master falls silent. Rank 0 waits 1.5 ticks,
// because other voters ignore vote requests until their own tick notices the silence. Each further rank waits two more
// ticks.
func CampaignDelay(rank uint32, tick time.Duration) time.Duration {
	return time.Duration(min(rank, 16))*2*tick + 3*tick/2
}
