package workers

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Failing reports whether a disk takes nothing new because of errors, or because it is missing.
func (v *View) Failing(disk string) bool {
	return v.Space[disk] != nil && v.Space[disk].Report.Failing != ""
}

// Free returns the writable bytes of all disks. known is false until each was reported, and while all disks are
// failing, because those report no writable bytes however empty they are.
func (v *View) Free() (bytes uint64, known bool) {
	for i, disk := range v.Disks {
		if v.Space[disk] == nil && v.DiskRows[i].State < messages.WorkerState_DECOMMISSIONED {
			return 0, false
		}
		known = known || (v.Space[disk] != nil && !v.Failing(disk))
	}
	_, parts := v.parts()
	for _, p := range parts {
		bytes += p.Free
	}
	return bytes, known && len(parts) > 0
}

// AllFull reports whether every reported disk is out of space. A failing disk takes no writes either, but for another
// reason, so it makes the result false.
func (v *View) AllFull() (full bool) {
	for _, s := range v.reported() {
		if s.Report.AcceptsWrites || s.Report.Failing != "" {
			return false
		}
		full = true
	}
	return full
}

// FullUpTo names the limits that the full disks have reached.
func (v *View) FullUpTo() string {
	share := v.Cluster.GetSettings().GetReadOnlyUsedShare()
	bounds := []string(nil)
	for _, s := range v.reported() {
		if !s.Report.AcceptsWrites && s.Report.Failing == "" {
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

// AllFailing returns a failing disk and its error if no disk takes new content, else "".
func (v *View) AllFailing() (how string) {
	for _, disk := range v.Disks {
		switch s := v.Space[disk]; {
		case s != nil && s.Report.AcceptsWrites:
			return ""
		case how == "" && v.Failing(disk):
			how = disk + ": " + s.Report.Failing
		}
	}
	return how
}

// OthersHaveRoom reports whether enough workers have so much room that the volumes of a tier will move there. A write
// that finds all open volumes full is then told to retry, and not that the cluster is full.
func (v *View) OthersHaveRoom(t model.Tier, now time.Time) bool {
	places := make(map[string]bool)
	for disk, s := range v.reported() {
		// Granted is the space promised to writes that the report does not show yet. Plenty is the margin that a disk
		// needs before volumes move to it.
		if r := s.Report; s.Present(now) && placement.Room(r, v.Cluster.GetSettings().GetFullUsedShare(), t) >=
			int64(s.Granted+placement.Plenty(r.TotalBytes)) {
			places[v.placeOf(disk)] = true
		}
	}
	// Without rows, MinCopies returns the default of the tier, whatever min_copies is set to.
	return len(places) >= tier.MinCopies(nil, t, tier.Domains(v.replicatesOnDisks(t), len(v.Nodes)))
}

// replicatesOnDisks reports whether the copies of a tier go to the disks of a single host.
func (v *View) replicatesOnDisks(t model.Tier) bool {
	return v.Cluster.GetSingleHost() && license.Replicates(v.Cluster, t)
}

// placeOf returns the node of a disk, or the disk itself if that is the failure domain.
func (v *View) placeOf(disk string) string {
	if v.Cluster.GetSingleHost() {
		return disk
	}
	return messages.NodeOf(disk)
}

// JobFits reports whether the disks together have room for a job to store a file in a tier. It is an estimate that
// rejects hopeless writes early.
func (v *View) JobFits(bytes uint64, t model.Tier, scheme model.Scheme) bool {
	each := int64(scheme.MemberBytes(bytes))
	members := scheme.Fragments()
	if !scheme.Coded() {
		members = tier.Wanted(v.Cluster.GetTiers(), t, int(v.Cluster.GetReplicationFactor()))
	}
	perPlace := scheme.PerHost()
	if v.Cluster.GetSingleHost() {
		perPlace = 1
		members = license.Copies(v.Cluster, t, members)
	}
	var room int64
	byPlace := make(map[string]int64)
	// A node, or a disk on a single host, counts only for the members that it may hold, however much room it has. With
	// fewer places than members, only the members that can be placed must fit.
	most := each * int64(perPlace)
	for disk, s := range v.reported() {
		place := v.placeOf(disk)
		free := placement.JobRoom(s.Report, v.Cluster.GetSettings().GetFullUsedShare())
		more := min(most-byPlace[place], max(0, free))
		byPlace[place] += more
		room += more
	}
	return room >= each*int64(min(members, len(byPlace)*perPlace))
}

// MetadataRoom returns how many more bytes metadata may take: on a majority of the log's members, and on enough workers
// for the archive. So one full disk of three rejects no write, unless another node is offline.
func (v *View) MetadataRoom(logMembers []uint64, now time.Time) int64 {
	var log, archive []int64
	// A node counts as unlimited if it reports no limit, or is healthy and has not reported yet. Nodes that are offline
	// are left out.
	unlimited := &messages.MetadataRoom{LogBytes: math.MaxInt64, ArchiveBytes: math.MaxInt64}
	for i, node := range v.Nodes {
		room := unlimited
		s := v.Space[node]
		if s.Present(now) {
			room = cmp.Or(s.Report.MetadataRoom, unlimited)
		} else if s != nil || v.Rows[i].State != messages.WorkerState_HEALTHY { // else its first report is due
			continue
		}
		archive = append(archive, v.archiveRoom(node, v.Rows[i], room.ArchiveBytes))
		if slices.Contains(logMembers, v.Rows[i].RaftId) {
			log = append(log, room.LogBytes)
		}
	}
	copies := tier.MinCopies(v.Cluster.GetTiers(), model.TierCritical, len(v.Nodes))
	return min(nthLargest(log, len(logMembers)/2+1), nthLargest(archive, max(copies, 1)))
}

// archiveRoom returns the most that the archive may take on one working content disk of a worker, or else fallback.
func (v *View) archiveRoom(node string, row *messages.WorkerRow, fallback int64) int64 {
	var rooms []int64
	for _, d := range row.ContentDisks(node) {
		switch s := v.Space[d.Id]; {
		case s == nil || s.Report.Failing != "":
		case s.Report.MetadataRoom == nil:
			return math.MaxInt64
		default:
			rooms = append(rooms, s.Report.MetadataRoom.ArchiveBytes)
		}
	}
	if len(rooms) == 0 {
		return fallback
	}
	return slices.Max(rooms)
}

// nthLargest counts from 1. It returns the smallest if there are fewer rooms, and no limit if there is none.
func nthLargest(rooms []int64, n int) int64 {
	if len(rooms) == 0 {
		return math.MaxInt64
	}
	slices.Sort(rooms)
	return rooms[max(len(rooms)-n, 0)]
}
