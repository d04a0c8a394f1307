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

// Disk is a disk that may hold copies, as the master knows it at this moment.
type Disk struct {
	ID      string
	State   messages.WorkerState
	Suspect string // why it gets no new data for now, or ""
	Slow    string // why it or its link is slow, or ""; a slow disk is the last resort
	Failing string // its error, or ""
	Busy    string // from Traffic.WhyBusy; it concerns a write, and not the members of a new volume
	// KeepsCoding: it is slow, but coded writes that wait for it are still faster than replicas.
	KeepsCoding bool
	// SlowLink: Slow is about the link.
	SlowLink bool
	// Watermark explains that the disk is too full for new volumes; otherwise it is empty.
	Watermark string
	// KeptForClients: the copy of a job would exceed JobRoom.
	KeptForClients bool
	// ReadOnlyShare is the configured used share at which it stops taking writes; 0: none.
	ReadOnlyShare float64
	Reached       bool // it answered the newest round of reports
	// Draining: it is being emptied on request.
	Draining bool
	// Maintenance: its host may be stopped at any moment.
	Maintenance bool
	// Writable is the space for new content above the reserve, in bytes; Known is false while it has not reported its
	// disk.
	Known       bool
	Writable    uint64
	Free, Total uint64 // bytes of the disk
	// Low means that there is no room for another volume, and open volumes should move.
	Low bool
	// Crowded has the tiers whose space class has no room for another volume, and Tight those with less than Plenty.
	Crowded, Tight [len(model.Tiers) + 1]bool
	// CrowdedForJobs is true if JobRoom is too small for another volume.
	CrowdedForJobs bool
	// CompactionRoom is what compaction may write, which includes a part of the reserve.
	CompactionRoom uint64
	DiskType       string // nvme, ssd, hdd; empty: not known
	DC             string // labels; empty: none
	Rack           string
	Host           string
	IOLoad         float64 // 0..1; negative: not known
	Latency        time.Duration
	HasLatency     bool
	// Open counts its open volumes. It stands in for load that no report shows yet.
	Open int
	// Planned is how many bytes the current plan adds to it; negative if the plan frees more.
	Planned float64
	// CutFrom has the nodes with which its node cannot exchange messages. It is set only for open volumes.
	CutFrom []string
	// Group is set by AssignGroups, from the log index at which its worker joined and from its path.
	Group  Group
	Joined uint64
	Path   string
}

// Terms are the parts of a score, each 0..1, before they are weighted.
type Terms struct{ Free, Disk, Load, Latency float64 }

// Evaluation is the result of one choice for one disk.
type Evaluation struct {
	ID      string
	Terms   Terms
	Score   float64 // weighted sum of the terms
	Open    int
	Refusal Refusal // why it cannot be chosen; empty: it can
	Detail  string  // of the refusal
	Chosen  int     // its place in the choice, from 1; 0: not chosen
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

const (
	// SimilarScore is the largest score difference that counts as a tie. In a tie, the disk with the fewest open
	// volumes is chosen. It lies between the differences inside a class of disks and those between classes, so an SSD
	// is still preferred to a hard disk.
	SimilarScore = 0.05
)

// refuse applies the filters that do not depend on the other chosen disks.
func refuse(d *Disk, bytes uint64) (Refusal, string) {
	switch {
	case d.State != messages.WorkerState_HEALTHY:
		return NotHealthy, "it is " + messages.StateName(d.State)
	case d.Draining:
		return Drained, "it is being drained"
	case !d.Reached || !d.Known:
		return Unreached, "it has not reported to this master"
	case d.Failing != "":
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
	case d.Maintenance: // the last three, because Pick may lift them
		return InMaintenance, "its host is in maintenance"
	case d.SlowLink:
		return SlowLink, d.Slow
	case d.Slow != "":
		return SlowDisk, d.Slow
	}
	return "", ""
}

// Request is one choice.
type Request struct {
	Tier   model.Tier
	Bytes  uint64 // that must fit now
	Copies int    // wanted
	// Least is the number of copies for which hosts in maintenance are used if there are no others.
	Least int
	// Stable chooses by the stable scores, which ignore load and latency.
	Stable bool
	// First must be the first member, whatever its score; empty: the best disk is.
	First string
	// Existing are disks that hold a copy already and keep it.
	Existing []string
	// Goal says how to spread the members. See GoalFor.
	Goal durability.Goal
}

// Pick judges every disk and chooses members, the best first. There may be fewer than were asked for; the caller
// checks the minimum. judged is ordered: chosen, eligible by score, refused by name. Ties go to the lower id, so
// the same input gives the same choice.
func Pick(req Request, disks []Disk, by Ranking) (members []string, judged []Evaluation) {
	byID, judged := evaluate(req, disks, by)
	members = choose(req, nil, judged, byID)
	for _, slow := range []Refusal{SlowDisk, SlowLink} {
		if len(members) < req.Copies {
			lift(judged, slow) // a slow copy is better than none
			members = choose(req, members, judged, byID)
		}
		if cut := cutFollowers(members, byID); cut > 0 { // and better than one that the primary cannot reach
			lifted := slices.Clone(judged)
			lift(lifted, SlowDisk)
			lift(lifted, slow)
			if others := choose(req, nil, lifted, byID); cutFollowers(others, byID) < cut {
				members, judged = others, lifted
			}
		}
	}
	if req.Copies = min(req.Copies, req.Least); len(members) < req.Copies {
		lift(judged, InMaintenance)
		members = choose(req, members, judged, byID)
	}
	return members, mark(req, judged, members, byID,
		"another rack or datacenter comes first, then the same group of disks, "+
			"and among similar scores the disk with fewer open volumes")
}

// cutFollowers returns how many members the first one cannot reach.
func cutFollowers(members []string, byID map[string]*Disk) (n int) {
	for _, disk := range members {
		if byID[disk].IsCutFrom(members[0]) {
			n++
		}
	}
	return n
}

// lift lets the disks with this refusal be chosen.
func lift(judged []Evaluation, refusal Refusal) {
	for i := range judged {
		if judged[i].Refusal == refusal {
			judged[i].Refusal, judged[i].Detail = "", ""
		}
	}
}

// Explain judges every disk for a write that goes to an open volume on members. Volumes
// stay where they are for small differences, so others may score higher.
func Explain(req Request, members []string, disks []Disk, by Ranking) []Evaluation {
	byID, judged := evaluate(req, disks, by)
	for i := range judged {
		if j := &judged[i]; j.Refusal == "" && byID[j.ID].Busy != "" {
			j.Refusal, j.Detail = Busy, byID[j.ID].Busy
		}
	}
	return mark(req, judged, members, byID,
		"open volumes stay where they are for a momentary load or latency, or a small difference in free space")
}

// evaluate lists the disks with their scores, the best first, and applies refuse to each.
func evaluate(req Request, disks []Disk, by Ranking) (byID map[string]*Disk, judged []Evaluation) {
	byID, judged = make(map[string]*Disk, len(disks)), make([]Evaluation, 0, len(disks))
	for i := range disks {
		d := &disks[i]
		if d.State == messages.WorkerState_LEFT {
			continue // not even listed as refused
		}
		byID[d.ID] = d
		s := by[req.Tier][d.ID] // nil for a disk that has not reported, which is refused
		j := Evaluation{
			ID: d.ID, Open: d.Open, Score: s.GetScore() - d.Planned*s.GetCostPerByte(),
			Terms: Terms{s.GetFree(), s.GetDiskType(), s.GetLoad(), s.GetLatency()},
		}
		if d.Total > 0 {
			j.Terms.Free -= d.Planned / float64(d.Total)
		}
		if req.Stable {
			j.Score, j.Terms.Load, j.Terms.Latency = s.GetStableScore(), unknown, unknown
		}
		j.Refusal, j.Detail = refuse(d, req.Bytes)
		judged = append(judged, j)
	}
	slices.SortFunc(judged, order)
	return byID, judged
}

// mark records which disks were chosen, which share a host with them, and why higher scores were passed over.
func mark(
	req Request, judged []Evaluation, members []string, byID map[string]*Disk, passedOver string,
) []Evaluation {
	lowest, placed := math.Inf(1), Locations(lookUp(byID, req.Existing, members))
	for _, j := range judged {
		if slices.Contains(members, j.ID) {
			lowest = min(lowest, j.Score)
		}
	}
	for i := range judged {
		j := &judged[i]
		switch {
		case slices.Contains(members, j.ID):
			j.Chosen, j.Refusal, j.Detail = slices.Index(members, j.ID)+1, "", ""
		case j.Refusal == "" && req.Goal.Crowding(byID[j.ID].Location(), placed) == durability.Forbidden:
			j.Refusal, j.Detail = SameHost, "another copy is on its host "+byID[j.ID].Host
		case j.Refusal == "" && j.Score > lowest:
			j.Detail = passedOver
		}
	}
	slices.SortFunc(judged, func(a, b Evaluation) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), order(a, b))
	})
	return judged
}

func order(a, b Evaluation) int {
	if a.Score != b.Score {
		return cmp.Compare(b.Score, a.Score)
	}
	return strings.Compare(a.ID, b.ID)
}

// rank groups judgements: chosen in their order, then eligible, then refused.
func rank(j Evaluation) int {
	switch {
	case j.Chosen > 0:
		return j.Chosen
	case j.Refusal == "":
		return 1 << 20
	}
	return 1 << 21
}

// Machine identifies the host of a disk. A node without a host label counts as a separate host.
func (d *Disk) Machine() string {
	if d.Host == "" {
		return messages.NodeOf(d.ID)
	}
	return d.Host
}
