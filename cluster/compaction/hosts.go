package compaction

import (
	"fmt"
	"slices"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// hosts is what decides in which schemes records can be stored.
type hosts struct {
	cluster *messages.ClusterRow
	// leaving has the disks that are draining or decommissioned, or have left.
	leaving map[string]bool
	// Numbers of hosts, each a part of the one before: with a disk that is not leaving, with one that takes new
	// volumes now, and with one that has room for more. They are capped at model.MaxFragments.
	staying, online, roomy int
	// fast counts the online hosts whose disk and link are not slow. Only those get new coded volumes.
	fast int
}

// SetDisks takes the row of the cluster, and the results of messages.DisksOf. Disks and Settings must be current.
func (s *Space) SetDisks(cluster *messages.ClusterRow, disks []string, rows []*messages.WorkerRow) {
	s.Maintenance, s.Awaited, s.Offline = make(map[string]bool), make(map[string]bool), make(map[string]bool)
	leaving, staying, online, roomy := map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}
	fast := map[string]bool{}
	s.Failed, s.broken = make(map[string]bool), make(map[string]bool)
	for i, disk := range disks {
		row, report, state := rows[i], s.Disks[disk].GetReport(), rows[i].Disk(disk).GetState()
		present := s.Disks[disk].GetReached() && !report.GetMissing() && state < messages.DiskState_DISK_MISSING
		s.broken[disk] = state != messages.DiskState_DISK_HEALTHY || report.GetFailing() != ""
		s.Offline[disk], s.Failed[disk] = !present || report.GetUnreadable(), present && s.broken[disk]
		gone := row.State >= messages.WorkerState_DECOMMISSIONED
		s.Awaited[disk] = !gone && state == messages.DiskState_DISK_HEALTHY
		if cluster.InMaintenance(disk, row) {
			s.Maintenance[disk] = true
		}
		if gone || row.Draining {
			leaving[disk] = true
			continue
		}
		count := func(set map[string]bool, ok bool) {
			if ok && len(set) < model.MaxFragments {
				set[row.HostID(disk)] = true
			}
		}
		writable := !s.Offline[disk] && !s.Maintenance[disk] && row.State < messages.WorkerState_UNREACHABLE &&
			!s.broken[disk]
		count(staying, true)
		count(online, writable)
		count(fast, writable && s.Disks[disk].GetSlow() == "" && s.Disks[disk].GetSlowLink() == nil)
		count(roomy, writable && !s.crowded(disk))
	}
	s.hosts = hosts{cluster, leaving, len(staying), len(online), len(roomy), len(fast)}
}

// crowded reports whether a disk is short of space, or close to it. Moves that free nothing stop there, so that they
// cause neither evictions nor rejected writes.
func (s *Space) crowded(disk string) bool {
	return placement.Spare(s.capacity(disk), s.Settings.GetFullUsedShare()) < 0
}

// form is a scheme in a tier.
type form struct {
	tier   model.Tier
	scheme model.Scheme
}

func formOf(row *messages.VolumeRow) form { return form{model.Tier(row.Tier), row.Scheme()} }

func (f form) with(scheme model.Scheme) form { return form{f.tier, scheme} }

// members returns how many members a new volume must have to take converted records.
func (h *hosts) members(f form) int {
	if f.scheme.Coded() {
		return f.scheme.Fragments()
	}
	return max(1, min(h.staying, h.copies(f.tier)))
}

func (h *hosts) copies(t model.Tier) int {
	return tier.Wanted(h.cluster.GetTiers(), t, int(h.cluster.GetReplicationFactor()))
}

// allows reports whether a form survives as many lost hosts as its tier promises.
func (h *hosts) allows(f form) bool {
	return !f.scheme.Coded() ||
		tier.AllowsScheme(h.cluster.GetTiers(), f.tier, int(h.cluster.GetReplicationFactor()), f.scheme)
}

// obstacle says why no volume of a form can be opened now, or returns "".
func (h *hosts) obstacle(f form) string {
	switch {
	case !license.Replicates(h.cluster, f.tier):
		return "the licence does not cover the replication of that tier"
	case !h.allows(f):
		return "that scheme survives fewer lost hosts than the tier promises"
	case h.online < h.members(f):
		return fmt.Sprintf("that needs %d hosts, and %d take writes", h.members(f), h.online)
	case f.scheme.Coded() && h.fast < h.members(f):
		return fmt.Sprintf("that needs %d hosts, and only %d are not slow", h.members(f), h.fast)
	}
	return ""
}

// unfit says why repair cannot give a coded volume the redundancy that it should have, or returns "". A host that is
// only unreachable or in maintenance is no reason.
func (h *hosts) unfit(row *messages.VolumeRow) string {
	scheme := row.Scheme()
	if !scheme.Coded() || row.State == messages.VolumeState_OPEN || row.LiveBytes <= 0 {
		return ""
	}
	stays := func(m *messages.VolumeMember) bool { return !h.leaving[m.Disk] }
	sound := func(m *messages.VolumeMember) bool { return stays(m) && hasRecords(m) && !m.Damaged }
	switch {
	case !h.allows(formOf(row)):
		return fmt.Sprintf("its scheme %v survives fewer lost hosts than its tier promises", scheme)
	case h.staying < scheme.Fragments():
		return fmt.Sprintf("its scheme %v needs %d hosts, and %d remain", scheme, scheme.Fragments(), h.staying)
	case row.Tolerates(sound) < 0 && slices.ContainsFunc(row.Members, (*messages.VolumeMember).GetDamaged):
		return "too few of its fragments are intact"
	}
	return ""
}

// hasRecords reports whether a member of a coded volume has received all committed records.
func hasRecords(m *messages.VolumeMember) bool {
	return m.Verified || m.Damaged || m.Job == 0 && !m.Absent
}
