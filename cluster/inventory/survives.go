package inventory

import (
	"math"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// risk groups the volumes of a tier that survive the same losses. It is zero for a volume that does not count.
type risk struct {
	tier     model.Tier
	survives durability.Survival
}

// riskOf counts the volumes with live content, and the open ones, which are about to get some.
func riskOf(row *messages.VolumeRow, s durability.Survival) risk {
	// An empty open volume that is unavailable puts no content at risk, and must not make its tier look unavailable.
	if row.LiveBytes <= 0 && (row.State != messages.VolumeState_OPEN || s == durability.Unavailable) {
		return risk{}
	}
	return risk{model.Tier(row.Tier), s}
}

// weakest returns what all volumes of each tier survive. A tier without volumes has zeros.
func (t *Totals) weakest() (out []*messages.Survival) {
	least := make(map[model.Tier]durability.Survival)
	for r := range t.risks { // a minimum: the order does not matter
		if s, found := least[r.tier]; found {
			r.survives = r.survives.Min(s)
		}
		least[r.tier] = r.survives
	}
	for _, tier := range model.Tiers {
		out = append(out, least[tier].Message())
	}
	return out
}

// AddFaults sets what a status says the log and the tiers survive. voters is as in durability.OfLog.
//
// The totals know only the faults in the log. Each other one counts as a loss that has happened to every volume. That
// needs no scan, and gives a lower bound. Such a fault may not concern a volume at all, so it never lowers a result to
// -1, which means unreadable.
func AddFaults(s *messages.ClusterStatusReply, f *messages.Faults, voters [][]uint64) {
	if s.VolumeTotals == nil {
		return
	}
	lost := unlogged(s, f)
	log := durability.OfLog(voters, s.WorkerNodes, s.Workers, slices.Concat(f.Nodes, f.Voters))
	// The result is not below 0, unless the log already has the content as unreadable.
	after := func(survives int, l durability.Level) int { return max(min(survives, 0), survives-lost[l]) }
	for l := range log {
		log[l] = max(log[l], 0) // a quorum has confirmed this status
	}
	s.LogSurvives = log.Message()
	for _, m := range s.VolumeTotals.Survives {
		tier := durability.FromMessage(m)
		for l := range tier {
			tier[l] = after(tier[l], durability.Level(l))
		}
		// Files cannot be found without the catalog, so a tier survives no more than the log does.
		s.Survives = append(s.Survives, tier.Min(log).Message())
	}
	var sums []*messages.ContentByScheme
	for _, c := range s.VolumeTotals.ByScheme {
		c.Tolerates = int32(min(after(int(c.Tolerates), durability.Host), log[durability.Host]))
		// Lowering Tolerates can make neighbouring entries equal, and those are joined.
		if last := len(sums) - 1; last >= 0 && sums[last].Erasure == c.Erasure && sums[last].Tolerates == c.Tolerates {
			sums[last].ContentBytes += c.ContentBytes
			sums[last].DiskBytes += c.DiskBytes
		} else {
			sums = append(sums, c)
		}
	}
	s.VolumeTotals.ByScheme = sums
}

// unlogged counts the domains of each level in which a disk with volumes has a fault that the log does not have yet.
// The result has the type Survival only for its one number per level.
func unlogged(s *messages.ClusterStatusReply, f *messages.Faults) durability.Survival {
	// There are too many faults to list, so no further loss can be promised.
	if f.Incomplete {
		return durability.Survival{math.MaxInt32, math.MaxInt32, math.MaxInt32, math.MaxInt32}
	}
	// No volume has more than perHost members on a host, so further faulty disks there cost it nothing more.
	perHost := 1
	for _, c := range s.VolumeTotals.Classes {
		perHost = max(perHost, model.Scheme(c.Erasure).PerHost())
	}
	if s.VolumeTotals.SharingHosts > 0 {
		perHost = math.MaxInt
	}
	var down []durability.Location
	for i, node := range s.WorkerNodes {
		taken := 0
		silent := slices.Contains(f.Nodes, node)
		for _, d := range s.Workers[i].ContentDisks(node) {
			// Works is false if the log has the fault already. The totals then include it, and it would count twice.
			if (silent || slices.Contains(f.Disks, d.Id)) && taken < perHost && s.VolumeTotals.ByDisk[d.Id] > 0 &&
				durability.Works(d.Id, s.Workers[i]) {
				down = append(down, durability.LocationOf(d.Id, s.Workers[i]))
				taken++
			}
		}
	}
	return durability.Domains(down)
}

// Receipt has what a reply says about the place of a file.
type Receipt struct {
	Volumes   []*messages.VolumeRow
	Locations []*messages.NodeLocation // absent after a write
	Away      []string                 // disks that are down, by the log
	Faults    *messages.Faults         // nil: not known
}

// Hosts returns how many more hosts may be lost before a part of the file, or the log, is unavailable. It is -1 if a
// part is unavailable now.
func (r Receipt) Hosts() int {
	// If the faults are not known (nil), or are too many to list, the receipt promises no further loss.
	hosts := max(0, int(r.Faults.GetLog().GetHosts()))
	if r.Faults.GetIncomplete() {
		hosts = 0
	}
	down := durability.Down{Nodes: r.Faults.GetNodes(), Disks: slices.Concat(r.Away, r.Faults.GetDisks())}
	locate := durability.Listed(r.Locations, down)
	for _, v := range r.Volumes {
		hosts = min(hosts, r.HostsOf(v, locate, durability.Holds))
		if v.State == messages.VolumeState_OPEN && model.Tier(v.Tier) == model.TierImportant && !v.Scheme().Coded() {
			hosts = min(hosts, 0) // the log does not know whether the followers have this file yet
		}
	}
	return hosts
}

// HostsOf returns how many hosts one of the volumes can lose, as in durability.OfMembers. Without locations, it assumes
// that as many members share a host as the scheme allows.
func (r Receipt) HostsOf(
	v *messages.VolumeRow, locate durability.Locator, holds func(*messages.VolumeRow, *messages.VolumeMember) bool,
) int {
	s := durability.OfMembers(v, locate, holds)
	if len(r.Locations) == 0 {
		return min(s[durability.Host], s[durability.Disk]/v.Scheme().PerHost())
	}
	return s[durability.Host]
}
