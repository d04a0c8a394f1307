package compaction

import (
	"fmt"

	"tiercel/cluster/durability"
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
	// working has the disks that are not leaving, and of which the log has no fault.
	working map[string]durability.Location
	// Sets of disks, each a part of the one before: those that no operator has drained or removed, those that are not
	// leaving, those that take new volumes now, and those that have room for more.
	owned, staying, online, roomy durability.Topology
	// sound has the staying disks that have not failed. Repair can use them, at the latest when their workers return.
	sound durability.Topology
	// fast has the online disks that are neither slow nor behind a slow link. Only those get new coded volumes.
	fast durability.Topology
	// down has the disks that the log has as failed, missing, unreachable or gone.
	down map[string]bool
}

// SetDisks takes the row of the cluster, and the results of messages.DisksOf. Disks and Settings must be current.
func (s *Space) SetDisks(cluster *messages.ClusterRow, disks []string, rows []*messages.WorkerRow) {
	s.Maintenance = make(map[string]bool)
	s.Awaited = make(map[string]bool)
	s.Offline = make(map[string]bool)
	s.anyOffline = false
	h := hosts{
		cluster: cluster, leaving: make(map[string]bool), down: make(map[string]bool),
		working: make(map[string]durability.Location), staying: durability.Staying(disks, rows),
	}
	s.Failed = make(map[string]bool)
	s.broken = make(map[string]bool)
	for i, disk := range disks {
		row := rows[i]
		report := s.Disks[disk].GetReport()
		state := rows[i].Disk(disk).GetState()
		present := s.Disks[disk].GetReached() && !report.GetMissing() && state < messages.DiskState_DISK_MISSING
		s.broken[disk] = state != messages.DiskState_DISK_HEALTHY || report.GetFailing() != ""
		s.Offline[disk] = !present || report.GetUnreadable()
		s.Failed[disk] = present && s.broken[disk]
		s.anyOffline = s.anyOffline || s.Offline[disk]
		// The states of a worker ascend: healthy, degraded, unreachable, decommissioned, left. Those of a disk are
		// healthy, failed, missing, replaced, removed.
		gone := row.State >= messages.WorkerState_DECOMMISSIONED
		s.Awaited[disk] = !gone && state == messages.DiskState_DISK_HEALTHY
		if cluster.InMaintenance(disk, row) {
			s.Maintenance[disk] = true
		}
		at := durability.LocationOf(disk, row)
		h.leaving[disk] = gone || row.Draining
		h.down[disk] = !durability.Works(disk, row)
		if !h.leaving[disk] && !h.down[disk] {
			h.working[disk] = at
		}
		add := func(set *durability.Topology, ok bool) {
			if ok {
				set.Add(at)
			}
		}
		writable := !h.leaving[disk] && !h.down[disk] && !s.Offline[disk] && !s.Maintenance[disk] && !s.broken[disk]
		add(&h.owned, row.State != messages.WorkerState_LEFT && !row.Draining)
		add(&h.sound, !h.leaving[disk] && state == messages.DiskState_DISK_HEALTHY)
		add(&h.online, writable)
		add(&h.fast, writable && s.Disks[disk].GetSlow() == "" && s.Disks[disk].GetSlowLink() == nil)
		add(&h.roomy, writable && !s.crowded(disk))
	}
	s.hosts = h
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

// shape returns the shape that a new volume must have to take converted records.
func (h *hosts) shape(f form) durability.Shape {
	domain := durability.DomainIn(h.cluster)
	// A cluster with fewer failure domains than the tier wants copies needs only one replica in each.
	return durability.ShapeOf(f.scheme, max(1, min(h.staying.Count(domain), h.copies(f.tier)))).By(domain)
}

// tooFew formats how many failure domains a shape needs, as in "6 hosts", and how many of them a set of disks has.
func tooFew(format string, s durability.Shape, disks *durability.Topology) string {
	needs, has := disks.Shortfall(s)
	return fmt.Sprintf(format, fmt.Sprintf("%d %ss", needs, s.Domain()), has)
}

func (h *hosts) copies(t model.Tier) int {
	return tier.Wanted(h.cluster.GetTiers(), t, int(h.cluster.GetReplicationFactor()))
}

// allows reports whether a form survives as many lost hosts as its tier promises.
func (h *hosts) allows(f form) bool {
	return !f.scheme.Coded() ||
		tier.AllowsScheme(h.cluster.GetTiers(), f.tier, int(h.cluster.GetReplicationFactor()), f.scheme)
}

// obstacle says why no usual volume of a form can be opened now, or returns "".
func (h *hosts) obstacle(f form) string {
	why := h.hardObstacle(f)
	if why == "" && f.scheme.Coded() && !h.fast.Fits(h.shape(f)) {
		return tooFew("that needs %s, and only %d are not slow", h.shape(f), &h.fast)
	}
	return why
}

// hardObstacle is like obstacle, but accepts slow disks.
func (h *hosts) hardObstacle(f form) string {
	switch {
	case !license.Replicates(h.cluster, f.tier):
		return "the licence does not cover the replication of that tier"
	case !h.allows(f):
		return "that scheme survives fewer lost hosts than the tier promises"
	case !h.online.Fits(h.shape(f)):
		return tooFew("that needs %s, and %d take writes", h.shape(f), &h.online)
	}
	return ""
}

// fitsSharing reports whether the records of a coded volume whose members share hosts can move to another such volume.
// It concerns volumes that were written while the cluster had a single host. Unlike obstacle, it needs only separate
// disks, and accepts slow ones.
func (h *hosts) fitsSharing(row *messages.VolumeRow) bool {
	f := formOf(row)
	return !h.cluster.GetSingleHost() && durability.DomainOf(h.cluster, row) == durability.Disk &&
		license.Replicates(h.cluster, f.tier) && h.allows(f) &&
		h.online.Fits(durability.ShapeOf(f.scheme, 0).By(durability.Disk))
}

// unfit says why repair cannot give a coded volume the redundancy that it should have, or returns "". A host that is
// only unreachable or in maintenance is no reason.
func (h *hosts) unfit(row *messages.VolumeRow) string {
	scheme := row.Scheme()
	if !scheme.Coded() || row.State == messages.VolumeState_OPEN || row.LiveBytes <= 0 {
		return ""
	}
	// With several fragments per host, a decommissioned worker still counts, until an operator drains or removes it.
	remain := &h.staying
	if scheme.PerHost() > 1 { // such a cluster is small, and replicas would fill the disks of its other hosts
		remain = &h.owned
	}
	shape := durability.ShapeOf(scheme, 0).By(durability.DomainOf(h.cluster, row))
	switch {
	case !h.allows(formOf(row)):
		return fmt.Sprintf("its scheme %v survives fewer lost hosts than its tier promises", scheme)
	case !remain.Fits(shape):
		return tooFew("its scheme "+scheme.Label()+" needs %s, and %d remain", shape, remain)
	}
	return ""
}

// hasRecords reports whether a member of a coded volume has received all committed records.
// An unverified member with a job is a copy that is still being made. An absent one has reported that it has no copy.
func hasRecords(m *messages.VolumeMember) bool {
	return m.Verified || m.Damaged || (m.Job == 0 && !m.Absent)
}
