package placement

import (
	"fmt"
	"math"

	"tiercel/messages"
)

// Traffic accounts for the bytes of the writes in flight, by disk and by each direction of a host's link. A resource
// is busy if it has more than the average. A bottleneck keeps its writes for longer, so no speed needs to be known.
type Traffic struct {
	disks, inbound, outbound account
	hosts                    map[string]string // by disk and by node
	hostDisks                map[string]int    // how many usable disks each host has
	hostBytes                map[string]int64  // the sum of disks, by host
	behind                   map[string]bool   // the hosts on which a follower has a backlog
}

// account has the bytes in flight at the resources of one kind.
type account struct {
	bytes map[string]int64
	total int64
	count int // of the resources that could share them
}

func (a *account) add(name string, bytes int64) {
	if a.bytes == nil {
		a.bytes = make(map[string]int64)
	}
	a.bytes[name] += bytes
	a.total += bytes
}

// excess returns how far a resource would be above the average with a further write: 0 at or below it, and 1 at twice
// the average. The write adds own bytes to the resource, and all bytes to the total. An idle resource always gets 0.
func (a *account) excess(name string, own, all int64) float64 {
	bytes := a.bytes[name]
	if bytes == 0 {
		return 0
	}
	return max(0, float64((bytes+own)*int64(a.count))/float64(a.total+all)-1)
}

// NewTraffic returns an empty account for these disks. rows is as in messages.DisksOf.
func NewTraffic(disks []string, rows []*messages.WorkerRow) Traffic {
	t := Traffic{
		hosts: make(map[string]string, len(disks)), hostDisks: make(map[string]int), hostBytes: make(map[string]int64),
	}
	for i, disk := range disks {
		t.hosts[disk] = rows[i].Host
		t.hosts[messages.NodeOf(disk)] = rows[i].Host
		if rows[i].State == messages.WorkerState_HEALTHY && !rows[i].Draining {
			t.disks.count++
			t.hostDisks[rows[i].Host]++
		}
	}
	t.inbound.count = len(t.hostDisks)
	t.outbound.count = len(t.hostDisks)
	return t
}

// Local returns how many bytes of a write reach the primary without using its link: all of them if the entry node is on
// its host, else none. entry is "" if it is not known.
func (t *Traffic) Local(entry, primary string, bytes int64) int64 {
	if host, known := t.hosts[entry]; known && host == t.hosts[primary] {
		return bytes
	}
	return 0
}

// Add counts bytes for each member of a volume, whose primary sends them to the others. local is as from Local.
// Negative values undo an earlier call.
func (t *Traffic) Add(members []string, bytes, local int64) {
	// addMember charges the inbound link of every member, so the bytes that do not cross the primary's are subtracted.
	t.inbound.add(t.hosts[members[0]], -local)
	t.outbound.add(t.hosts[members[0]], bytes*int64(len(members)-1))
	for _, disk := range members {
		t.addMember(disk, bytes)
	}
}

func (t *Traffic) addMember(disk string, bytes int64) {
	host := t.hosts[disk]
	t.disks.add(disk, bytes)
	t.inbound.add(host, bytes)
	t.hostBytes[host] += bytes
}

// minLagMs is the lag from which a follower has a backlog, and not just a batch on its way.
const minLagMs = 200

// AddLags counts the reported backlogs of followers. A write that is acknowledged without its followers, as in tier 2,
// is no longer in flight, but still loads their disks and links.
func (t *Traffic) AddLags(followers []*messages.FollowerLag) {
	t.behind = make(map[string]bool)
	for _, f := range followers {
		if f.LagMs >= minLagMs {
			t.behind[t.hosts[f.Disk]] = true
		}
	}
	for _, f := range followers {
		t.AddBacklog(f.Disk, int64(f.LagBytes))
	}
}

// AddBacklog counts bytes that were acknowledged without a follower, if its host is behind. Otherwise a new volume
// there would look idle until the next report, and take more than the link can carry in many seconds.
func (t *Traffic) AddBacklog(follower string, bytes int64) {
	if t.behind[t.hosts[follower]] {
		t.addMember(follower, bytes)
	}
}

// maxBacklogShare limits the share of a disk whose host is behind, as a multiple of the average of all disks.
const maxBacklogShare = 1.5

// diskExcess is like account.excess. If the host is behind, its link may be the cause, and an idle disk behind an
// equally full link is no better. A link delays all disks of a host alike, so their average is then the share.
func (t *Traffic) diskExcess(disk string, own, all int64) float64 {
	host := t.hosts[disk]
	bytes := t.disks.bytes[disk]
	if !t.behind[host] || bytes == 0 {
		return t.disks.excess(disk, own, all)
	}
	share := min(float64(t.hostBytes[host]+own)/float64(max(1, t.hostDisks[host])),
		maxBacklogShare*float64(t.disks.total+all)/float64(t.disks.count))
	return max(0, float64(bytes+own)/share-1)
}

// Excess sums up how busy the disks and links of a volume would be with a further write of so many bytes to each
// member. It is 0 if none of them would be busy. entry is as in Local.
func (t *Traffic) Excess(entry string, members []string, bytes int64) float64 {
	all := bytes * int64(len(members))
	local := t.Local(entry, members[0], bytes)
	// members[0] is the primary. Its outbound link carries the copy of each follower, and counts once for each.
	sum := t.outbound.excess(t.hosts[members[0]], all-bytes, all-bytes) * float64(len(members)-1)
	for i, disk := range members {
		sum += t.diskExcess(disk, bytes, all)
		if i > 0 || local == 0 {
			sum += t.inbound.excess(t.hosts[disk], bytes, all-local)
		}
	}
	return math.Round(sum*1e6) / 1e6 // so that the order of the members breaks no tie
}

// WhyBusy explains that a disk or its link is busy, or returns "".
func (t *Traffic) WhyBusy(disk string) string {
	what := "it"
	excess := t.diskExcess(disk, 0, 0)
	host := t.hosts[disk]
	if link := max(t.inbound.excess(host, 0, 0), t.outbound.excess(host, 0, 0)); link > excess {
		what = "the link of its host"
		excess = link
	}
	if excess == 0 {
		return ""
	}
	return fmt.Sprintf("%s has more than its share of the current writes (%.0f %% of it)", what, 100*(1+excess))
}

// GatherLimit returns how many bytes of small writes may gather on one volume. Where hosts have several disks, that is
// a quarter of the share of one disk, or the others would be idle.
func (t *Traffic) GatherLimit() int64 {
	// inbound counts the hosts, so each host has one disk.
	if t.disks.count == t.inbound.count {
		return GatherBytes
	}
	return min(max(minGatherBytes, t.disks.total/int64(4*t.disks.count)), GatherBytes)
}
