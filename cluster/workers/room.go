package workers

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Failing reports whether the disk of a worker takes nothing new because of errors.
func (v *View) Failing(node string) bool {
	return v.Space[node] != nil && v.Space[node].Report.Failing != ""
}

// Free returns the writable bytes of all workers. known is false until each has reported, and while all disks are
// failing, because those report no writable bytes however empty they are.
func (v *View) Free() (bytes uint64, known bool) {
	for i, node := range v.Nodes {
		if v.Space[node] == nil && v.Rows[i].State < messages.WorkerState_DECOMMISSIONED {
			return 0, false
		}
		known = known || v.Space[node] != nil && v.Space[node].Report.Failing == ""
	}
	_, parts := v.parts()
	for _, p := range parts {
		bytes += p.Free
	}
	return bytes, known && len(parts) > 0
}

// AllFull reports whether every worker that has reported is out of space.
func (v *View) AllFull() bool {
	for _, s := range v.Space {
		if s.Report.AcceptsWrites || s.Report.Failing != "" {
			return false
		}
	}
	return len(v.Space) > 0
}

// FullUpTo names the limits that the full disks have reached.
func (v *View) FullUpTo() string {
	share, bounds := v.Cluster.GetSettings().GetReadOnlyUsedShare(), []string(nil)
	for _, node := range v.Nodes {
		if s := v.Space[node]; s != nil && !s.Report.AcceptsWrites && s.Report.Failing == "" {
			if to := placement.FullUpTo(s.Report.TotalBytes, s.Report.FreeBytes, share); !slices.Contains(bounds, to) {
				bounds = append(bounds, to)
			}
		}
	}
	if len(bounds) == 0 { // no disk is read-only yet
		return "up to disk.full_used_share or to the reserve"
	}
	return strings.Join(bounds, " or ")
}

// AllFailing returns a failing worker and its disk error if no worker takes new content, else "".
func (v *View) AllFailing() (how string) {
	for _, node := range v.Nodes {
		switch s := v.Space[node]; {
		case s != nil && s.Report.AcceptsWrites:
			return ""
		case how == "" && v.Failing(node):
			how = node + ": " + s.Report.Failing
		}
	}
	return how
}

// OthersHaveRoom reports whether enough workers have so much room that the volumes of a tier will move there.
func (v *View) OthersHaveRoom(t model.Tier, now time.Time) bool {
	n := 0
	for _, s := range v.Space {
		if r := s.Report; s.Present(now) && placement.Room(r, v.Cluster.GetSettings().GetFullUsedShare(), t) >=
			int64(s.Granted+placement.Plenty(r.TotalBytes)) {
			n++
		}
	}
	return n >= tier.MinCopies(nil, t, len(v.Nodes))
}

// JobFits reports whether the disks together have room for a job to store a file in a tier.
func (v *View) JobFits(bytes uint64, t model.Tier, scheme model.Scheme) bool {
	each, members := int64(scheme.MemberBytes(bytes)), scheme.Fragments()
	if !scheme.Coded() {
		members = tier.Wanted(v.Cluster.GetTiers(), t, int(v.Cluster.GetReplicationFactor()))
	}
	var room int64
	for _, s := range v.Space { // a sum: the order does not matter
		room += min(each, max(0, placement.JobRoom(s.Report, v.Cluster.GetSettings().GetFullUsedShare())))
	}
	return room >= each*int64(min(members, len(v.Space)))
}

// MetadataRoom returns how many more bytes metadata may take: on a majority of the log's members, and on enough workers
// for the archive. So one full disk of three rejects no write, unless another node is offline.
func (v *View) MetadataRoom(logMembers []uint64, now time.Time) int64 {
	var log, archive []int64
	unlimited := &messages.MetadataRoom{LogBytes: math.MaxInt64, ArchiveBytes: math.MaxInt64}
	for i, node := range v.Nodes {
		room, s := unlimited, v.Space[node]
		if s.Present(now) {
			room = cmp.Or(s.Report.MetadataRoom, unlimited)
		} else if s != nil || v.Rows[i].State != messages.WorkerState_HEALTHY { // else its first report is due
			continue
		}
		archive = append(archive, room.ArchiveBytes)
		if slices.Contains(logMembers, v.Rows[i].RaftId) {
			log = append(log, room.LogBytes)
		}
	}
	copies := tier.MinCopies(v.Cluster.GetTiers(), model.TierCritical, len(v.Nodes))
	return min(nthLargest(log, len(logMembers)/2+1), nthLargest(archive, max(copies, 1)))
}

// nthLargest counts from 1. It returns the smallest if there are fewer rooms, and no limit if there is none.
func nthLargest(rooms []int64, n int) int64 {
	if len(rooms) == 0 {
		return math.MaxInt64
	}
	slices.Sort(rooms)
	return rooms[max(len(rooms)-n, 0)]
}
