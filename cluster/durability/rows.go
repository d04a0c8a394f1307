package durability

import (
	"cmp"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// LocationOf returns the location of a worker's disk. The row may be nil.
func LocationOf(disk string, w *messages.WorkerRow) Location {
	return Location{DC: w.GetDc(), Rack: w.GetRack(), Host: w.HostID(disk), Disk: disk}
}

// ShapeIn returns the shape of a new volume of a tier.
func ShapeIn(cluster *messages.ClusterRow, t model.Tier, s model.Scheme) Shape {
	copies := tier.Wanted(cluster.GetTiers(), t, int(cluster.GetReplicationFactor()))
	return ShapeOf(s, copies).By(DomainIn(cluster))
}

// Works reports whether the log has no fault of a disk or of its worker, whose row may be nil.
func Works(disk string, w *messages.WorkerRow) bool {
	d := w.Disk(disk)
	return d != nil && d.State == messages.DiskState_DISK_HEALTHY && w.State < messages.WorkerState_UNREACHABLE
}

// Staying returns the disks that are neither draining nor given up, even if they are down now. It takes the results of
// messages.DisksOf.
func Staying(disks []string, rows []*messages.WorkerRow) (t Topology) {
	for i, disk := range disks {
		if rows[i].State < messages.WorkerState_DECOMMISSIONED && !rows[i].Draining {
			t.Add(LocationOf(disk, rows[i]))
		}
	}
	return t
}

// Locator returns the location of a disk, and whether the members on it count.
type Locator func(disk string) (at Location, counts bool)

// Down names what does not count. The lists are separate because a data directory with content has the id of its node,
// and its failure says nothing about the node's other disks.
type Down struct{ Nodes, Disks []string }

// Listed returns a Locator for the locations in a reply. A node that is not listed counts as a separate host.
func Listed(locations []*messages.NodeLocation, down Down) Locator {
	return func(disk string) (Location, bool) {
		node := messages.NodeOf(disk)
		at := Location{Host: node, Disk: disk}
		for _, l := range locations {
			if l.Node == node {
				at.DC = l.Dc
				at.Rack = l.Rack
				at.Host = cmp.Or(l.Host, node)
			}
		}
		return at, !slices.Contains(down.Disks, disk) && !slices.Contains(down.Nodes, node)
	}
}

// Holds reports whether a member is known to have all committed records of its volume: it was verified or fenced, or
// each write has waited for it. The followers of an open volume count, although those of tier 2 may lag.
func Holds(row *messages.VolumeRow, m *messages.VolumeMember) bool {
	switch {
	case m.Damaged || m.Absent:
		return false
	case m.Verified:
		return true
	// A job is still making this copy.
	case m.Job != 0:
		return false
	// The seal has recorded the length of this member. A follower that lagged is shorter than the committed records.
	case m.Fenced:
		return m.FencedEnd >= row.CommittedEnd
	}
	// The member has missed the seal, so its length is unknown. In these cases every write has waited for it.
	return model.Tier(row.Tier) == model.TierCritical || row.Scheme().Coded() || len(row.Members) == 1
}

// OfVolume returns what a volume survives with the members that hold its content.
func OfVolume(row *messages.VolumeRow, locate Locator) Survival { return OfMembers(row, locate, Holds) }

// OfFile returns what content survives that needs all of these volumes, or zeros if there are none.
func OfFile(rows []*messages.VolumeRow, locate Locator) (s Survival) {
	for i, row := range rows {
		of := OfVolume(row, locate)
		if i == 0 {
			s = of
		}
		s = s.Min(of)
	}
	return s
}

// OfMembers is OfVolume with another test of the members. If a fragment has several members, as during a move, only the
// best one counts. The result is then a lower bound.
func OfMembers(
	row *messages.VolumeRow, locate Locator, holds func(*messages.VolumeRow, *messages.VolumeMember) bool,
) Survival {
	type duplicate struct {
		of int
		at Location
	}
	var duplicates []duplicate
	members := make([]Location, 0, 8)
	fragments := make([]uint32, 0, 8)
	for _, m := range row.Members {
		at, counts := locate(m.Disk)
		if !counts || !holds(row, m) {
			continue
		}
		if i := slices.Index(fragments, m.Fragment); i >= 0 && row.Scheme().Coded() {
			duplicates = append(duplicates, duplicate{i, at})
		} else {
			members = append(members, at)
			fragments = append(fragments, m.Fragment)
		}
	}
	best := Of(row.Scheme().Data(), members)
	for _, d := range duplicates {
		other := slices.Clone(members)
		other[d.of] = d.at
		if s := Of(row.Scheme().Data(), other); s.Keeps(best) {
			best = s
			members = other
		}
	}
	return best
}

// WorkingVoter reports whether a member of the log counts for its quorum: it is in contact with the leader, and stores
// the entries. A node that reports its capacity may do neither. Status, receipts, what-if, maintenance and removal all
// rely on this function.
func WorkingVoter(p *messages.LogProgress) bool { return p.GetRecentlyActive() && !p.GetBehind() }

// OfLog returns what the quorum of the log survives. sets has the Raft ids of the voters: one set, or two during a
// change. down has the nodes that do not report, or are no WorkingVoter.
//
// The level Disk concerns content disks. A data directory without content is a part of its host, so the result is
// model.MaxFragments if a majority has such a directory.
func OfLog(sets [][]uint64, nodes []string, rows []*messages.WorkerRow, down []string) Survival {
	all := Unavailable
	for n, set := range sets {
		var voters []Location
		need := Quorum(len(set)).Need
		separate := 0
		for i, w := range rows {
			if slices.Contains(set, w.RaftId) && w.State < messages.WorkerState_UNREACHABLE &&
				!slices.Contains(down, nodes[i]) {
				voters = append(voters, LocationOf(nodes[i], w))
				if w.MetadataOnly {
					separate++
				}
			}
		}
		s := Of(need, voters)
		if separate >= need {
			s[Disk] = model.MaxFragments
		}
		// During a change of voters, a commit needs a majority of each set, so the weaker one decides.
		if n > 0 {
			s = s.Min(all)
		}
		all = s
	}
	return all
}
