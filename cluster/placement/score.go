package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file has Pick, which chooses the members of a volume, and its filters. The scores come from rank.go, and the
// choice of each member is in members.go. Pick never gives two members the same disk, and relaxes only the filters for
// slow disks, slow links and maintenance.

// Disk is a disk that may hold copies, as the master knows it at this moment.
type Disk struct {
	ID       string
	DiskType string // nvme, ssd or hdd; empty if unknown

	// Where it is. DC, Rack and Host are labels, and may be empty; see Machine.
	DC     string
	Rack   string
	Host   string
	Group  Group  // a volume prefers disks of one group; AssignGroups derives it from Joined and Path
	Joined uint64 // the log index at which its worker joined
	Path   string

	// Whether it works and stays.
	State       messages.WorkerState
	Reached     bool   // it has answered the newest round or, if it was not asked, has reported recently
	Known       bool   // there is a report of its space; otherwise all sizes below are 0
	Failing     string // the error that the disk reports, or ""
	Suspect     string // why it gets no new data for now, such as a failed write to it, or ""
	Draining    bool   // it is being emptied on request
	Maintenance bool   // its host may be stopped at any moment
	// CutFrom has the nodes with which its node cannot exchange messages. Only the plan for open volumes sets it.
	CutFrom []string

	// Its space, in bytes. The reserve is the part of a disk that content leaves free for metadata and compaction.
	Free, Total    uint64
	Writable       uint64  // the free space above the reserve that is not granted to writes yet
	CompactionRoom uint64  // what compaction may write, which includes a part of the reserve
	Planned        float64 // what the current plan adds; negative if the plan frees more than it adds

	// The limits that it has reached.
	Low           bool    // it has no room for another volume, so its open volumes should move
	Watermark     string  // says that its used share has reached the setting disk.full_used_share, or is ""
	ReadOnlyShare float64 // the used share at which it stops taking writes, or 0; only for the text of a refusal
	// Each tier may fill only a share of a disk (class.go). Crowded is true for a tier that has no room for another
	// volume in its share. Tight is true if it has less than Plenty, the margin that a disk needs before volumes move
	// to it. The index is the tier, which starts at 1.
	Crowded, Tight [len(model.Tiers) + 1]bool
	// Jobs such as a rebalance must leave some space for clients; see JobRoom. CrowdedForJobs is true if they have no
	// room for another volume, and KeptForClients if they have none for the copy that is being placed.
	CrowdedForJobs bool
	KeptForClients bool

	// Its speed and load.
	Slow        string  // why it or its host's link is much slower than the others, or ""
	SlowLink    bool    // Slow is about the link
	KeepsCoding bool    // it is slow, but erasure-coded writes that wait for it are still faster than replicated ones
	Busy        string  // from Traffic.WhyBusy; it steers single writes, and only Explain uses it here
	IOLoad      float64 // from 0 to 1; negative if unknown
	Latency     time.Duration
	HasLatency  bool
	Open        int // the number of its open volumes, which stands in for load that no report shows yet
}

// Machine identifies the host of a disk. A node without a host label counts as a separate host.
func (d *Disk) Machine() string {
	if d.Host == "" {
		return messages.NodeOf(d.ID)
	}
	return d.Host
}

// Terms are the parts of a score before they are weighted. Each is between 0 and 1, and higher is better: more free
// space, a type of disk that suits the tier, less I/O load, and less latency.
type Terms struct{ Free, Disk, Load, Latency float64 }

// Evaluation says how one disk fared in a choice. Operators see it in `tiercel inspect explain`.
type Evaluation struct {
	ID      string
	Terms   Terms
	Score   float64 // the weighted sum of the terms
	Open    int     // as in Disk
	Refusal Refusal // why it cannot be chosen; empty if it is eligible
	Detail  string  // explains the refusal, or why an eligible disk lost against one with a lower score
	Chosen  int     // its position among the members, from 1; 0 if it was not chosen
}

// Refusal names the filter that kept a disk out.
type Refusal string

// The filters, in the order in which they are applied.
const (
	NotHealthy     Refusal = "not_healthy"
	Drained        Refusal = "draining"
	Unreached      Refusal = "no_report"
	FailingDisk    Refusal = "failing_disk"
	Suspected      Refusal = "suspect"
	AboveWatermark Refusal = "above_watermark"
	Full           Refusal = "full"
	TooSmall       Refusal = "too_small"
	KeptForClients Refusal = "space_kept_for_clients"
	InMaintenance  Refusal = "maintenance"
	SlowLink       Refusal = "slow_link"
	SlowDisk       Refusal = "slow_disk"
	Busy           Refusal = "busy"
	SameHost       Refusal = "same_host"
)

// SimilarScore is the largest score difference that counts as a tie. In a tie, the disk with the fewest open volumes is
// chosen. The value is above the usual differences between disks of one type, and below those between types, so an SSD
// is still preferred to a hard disk.
const SimilarScore = 0.05

// refuse returns the first filter that keeps a disk from taking a copy of this many bytes, and an explanation. It
// applies only the filters that do not depend on the other members. Both results are empty if the disk passes.
func refuse(d *Disk, bytes uint64) (_ Refusal, detail string) {
	switch {
	case d.State != messages.WorkerState_HEALTHY:
		return NotHealthy, "it is " + messages.StateName(d.State)
	case d.Draining:
		return Drained, "it is being drained"
	case !d.Reached || !d.Known:
		return Unreached, "it has not reported to this master"
	case d.Failing != "": // before the filters for space, because a failing disk also looks full
		return FailingDisk, d.Failing
	case d.Suspect != "":
		return Suspected, d.Suspect
	case d.Watermark != "":
		return AboveWatermark, d.Watermark
	case d.Writable == 0:
		return Full, "its disk is full " + FullUpTo(d.Total, d.Free, d.ReadOnlyShare)
	case d.Low:
		return Full, fmt.Sprintf("%d bytes are writable, too little for another volume", d.Writable)
	case d.Writable < bytes:
		return TooSmall, fmt.Sprintf("%d bytes are writable, %d are asked for", d.Writable, bytes)
	case d.KeptForClients:
		return KeptForClients, "its remaining space is kept for clients"

	// Pick may waive the remaining refusals, and does not check the disk again. So they must come last, in the reverse
	// of the order in which it waives them. Otherwise one of them could hide a more serious refusal.
	case d.Maintenance:
		return InMaintenance, "its host is in maintenance"
	case d.SlowLink:
		return SlowLink, d.Slow
	case d.Slow != "":
		return SlowDisk, d.Slow
	}
	return "", ""
}

// Request describes the members that Pick should choose.
type Request struct {
	Tier   model.Tier
	Bytes  uint64 // the space that each member needs now
	Copies int    // the number of members to choose, in addition to Existing
	// Least is the number of members that the caller cannot do without. Hosts in maintenance are used only to reach it.
	Least int
	// Stable chooses by the stable scores, which ignore load and latency. It is for open volumes, whose own writes
	// raise both. It also ignores Disk.Planned, which only the plans of cluster/replication set.
	Stable bool
	// First, if not empty, must be the first member, whatever its score. If it is refused, no member is chosen.
	First string
	// Existing are disks that hold a copy already and keep it. The new members are spread away from them.
	Existing []string
	// Goal says how to spread the members over hosts, racks and datacenters. See GoalFor.
	Goal durability.Goal
}

// Pick chooses the members of a volume, the best first. In a new volume, the first one is the primary. There may be
// fewer than were asked for, so the caller must check its minimum.
//
// evaluations has all disks that have not left the cluster: the members in their order, then the other eligible disks,
// then the refused ones. Ties go to the lower id, so the same input gives the same choice.
func Pick(req Request, disks []Disk, by Ranking) (members []string, evaluations []Evaluation) {
	byID, evaluations := evaluate(req, disks, by)
	members = choose(req, nil, evaluations, byID)

	// Slow disks are the first fallback, and disks behind a slow link the second.
	for _, slowness := range []Refusal{SlowDisk, SlowLink} {
		// A slow copy is better than a missing one. The members so far stay, so a slow disk never displaces a fast one.
		if len(members) < req.Copies {
			waive(evaluations, slowness)
			members = choose(req, members, evaluations, byID)
		}

		// A slow copy is also better than one that the primary cannot reach. That member must be replaced, so the
		// choice starts over, on a copy of the evaluations in case it is no better.
		if unreachable := cutFollowers(members, byID); unreachable > 0 {
			withSlow := slices.Clone(evaluations)
			waive(withSlow, SlowDisk) // the first pass may have waived it only in a copy that it discarded
			waive(withSlow, slowness)
			alternative := choose(req, nil, withSlow, byID)
			if cutFollowers(alternative, byID) < unreachable {
				members = alternative
				evaluations = withSlow
			}
		}
	}

	// A host in maintenance may stop at any moment. It is the last fallback, and only for the indispensable members. So
	// from here on, choose stops at Least.
	req.Copies = min(req.Copies, req.Least)
	if len(members) < req.Copies {
		waive(evaluations, InMaintenance)
		members = choose(req, members, evaluations, byID)
	}

	const whyPassedOver = "another rack or datacenter comes first, then the same group of disks, " +
		"and among similar scores the disk with fewer open volumes"
	return members, recordChoice(req, evaluations, members, byID, whyPassedOver)
}

// cutFollowers returns how many members the first one, the primary, cannot reach over the network.
func cutFollowers(members []string, byID map[string]*Disk) (n int) {
	for _, disk := range members {
		if byID[disk].IsCutFrom(members[0]) {
			n++
		}
	}
	return n
}

// waive makes the disks with this refusal eligible.
func waive(evaluations []Evaluation, refusal Refusal) {
	for i := range evaluations {
		if e := &evaluations[i]; e.Refusal == refusal {
			e.clearRefusal()
		}
	}
}

func (e *Evaluation) clearRefusal() {
	e.Refusal = ""
	e.Detail = ""
}

// Explain evaluates all disks for a write that goes to an existing open volume on members. The result is ordered like
// that of Pick. Other disks may score higher than the members, because volumes do not move for small differences.
func Explain(req Request, members []string, disks []Disk, by Ranking) []Evaluation {
	byID, evaluations := evaluate(req, disks, by)
	for i := range evaluations {
		if e := &evaluations[i]; e.Refusal == "" && byID[e.ID].Busy != "" {
			e.Refusal = Busy
			e.Detail = byID[e.ID].Busy
		}
	}
	const whyPassedOver = "open volumes stay where they are for a momentary load or latency, " +
		"or a small difference in free space"
	return recordChoice(req, evaluations, members, byID, whyPassedOver)
}

// evaluate returns the score and the refusal of each disk that has not left the cluster, the highest score first.
func evaluate(req Request, disks []Disk, by Ranking) (byID map[string]*Disk, evaluations []Evaluation) {
	byID = make(map[string]*Disk, len(disks))
	evaluations = make([]Evaluation, 0, len(disks))
	for i := range disks {
		d := &disks[i]
		if d.State == messages.WorkerState_LEFT {
			continue
		}
		byID[d.ID] = d

		// The ranking comes from the disks' reports, which lack the copies that cluster/replication has planned since.
		// Without the correction, all copies of a plan would go to the disk that was the best at its start.
		ranked := by[req.Tier][d.ID] // nil if the ranking lacks the disk, which then scores 0
		e := Evaluation{
			ID: d.ID, Open: d.Open, Score: ranked.GetScore() - d.Planned*ranked.GetCostPerByte(),
			Terms: Terms{ranked.GetFree(), ranked.GetDiskType(), ranked.GetLoad(), ranked.GetLatency()},
		}
		if d.Total > 0 {
			e.Terms.Free -= d.Planned / float64(d.Total)
		}
		if req.Stable {
			e.Score = ranked.GetStableScore()
			e.Terms.Load = unknown // the neutral value with which the stable score was computed
			e.Terms.Latency = unknown
		}
		e.Refusal, e.Detail = refuse(d, req.Bytes)
		evaluations = append(evaluations, e)
	}
	slices.SortFunc(evaluations, highestScoreFirst)
	return byID, evaluations
}

// recordChoice completes and sorts the evaluations once the members are known. whyPassedOver becomes the Detail of the
// eligible disks that score higher than a member. choose skips a disk on an occupied host without marking it, so
// SameHost is set here.
func recordChoice(
	req Request, evaluations []Evaluation, members []string, byID map[string]*Disk, whyPassedOver string,
) []Evaluation {
	occupied := Locations(lookUp(byID, req.Existing, members))
	lowestChosen := math.Inf(1)
	for _, e := range evaluations {
		if slices.Contains(members, e.ID) {
			lowestChosen = min(lowestChosen, e.Score)
		}
	}

	for i := range evaluations {
		e := &evaluations[i]
		switch {
		case slices.Contains(members, e.ID):
			e.Chosen = slices.Index(members, e.ID) + 1
			e.clearRefusal() // a member of an existing volume takes the write even if a new volume would avoid it
		case e.Refusal != "":
		case req.Goal.Crowding(byID[e.ID].Location(), occupied) == durability.Forbidden:
			e.Refusal = SameHost
			e.Detail = "another copy is on its host " + byID[e.ID].Host
		case e.Score > lowestChosen:
			e.Detail = whyPassedOver
		}
	}

	slices.SortFunc(evaluations, func(a, b Evaluation) int {
		return cmp.Or(cmp.Compare(outcomeRank(a), outcomeRank(b)), highestScoreFirst(a, b))
	})
	return evaluations
}

func highestScoreFirst(a, b Evaluation) int {
	if a.Score != b.Score {
		return cmp.Compare(b.Score, a.Score)
	}
	return strings.Compare(a.ID, b.ID)
}

// outcomeRank is lowest for the members, in their order, then for the other eligible disks, and then for refused ones.
func outcomeRank(e Evaluation) int {
	const eligible, refused = 1 << 20, 1 << 21 // above any position of a member
	switch {
	case e.Chosen > 0:
		return e.Chosen
	case e.Refusal == "":
		return eligible
	}
	return refused
}
