package replication

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// StabilityRule selects the stable volumes, which are those that a plan need not look at: sealed, with exactly the
// wanted copies, all of them intact, on disks that stay, and spread as well as possible. Only a rebalance or a dry run
// moves such a volume.
type StabilityRule struct {
	ByTier  [3]int // stable volumes, by tier
	cluster *messages.ClusterRow
	places  map[string]durability.Location // of the disks that can hold copies
	holders durability.Topology            // the same disks
}

// NewStabilityRule returns the rule for the tiers of a cluster. It knows no disks yet.
func NewStabilityRule(cluster *messages.ClusterRow) *StabilityRule {
	return &StabilityRule{cluster: cluster, places: make(map[string]durability.Location)}
}

// Fits reports whether the tiers still want the same numbers of copies, in the same failure domains. A nil rule fits
// nothing.
func (r *StabilityRule) Fits(cluster *messages.ClusterRow) bool {
	if r == nil || !durability.SameDomains(r.cluster, cluster) {
		return false
	}
	return !slices.ContainsFunc(model.Tiers[:], func(t model.Tier) bool {
		return tier.Wanted(cluster.Tiers, t, int(cluster.ReplicationFactor)) !=
			tier.Wanted(r.cluster.Tiers, t, int(r.cluster.ReplicationFactor))
	})
}

// UpdateDisks takes the result of messages.DisksOf, and returns the disks whose volumes must be checked again. Those
// are all disks if volumes can now be spread differently.
func (r *StabilityRule) UpdateDisks(disks []string, rows []*messages.WorkerRow) (changed []string) {
	var holders durability.Topology
	for i, disk := range disks {
		// A disk that cannot hold copies gets the zero location, which makes its volumes unstable.
		var at durability.Location
		if durability.Works(disk, rows[i]) && !rows[i].Draining {
			at = durability.LocationOf(disk, rows[i])
			holders.Add(at)
		}
		if at != r.places[disk] {
			r.places[disk] = at
			changed = append(changed, disk)
		}
	}
	if len(changed) == 0 {
		return nil
	}
	if !r.holders.SameGoals(&holders) {
		changed = disks
	}
	r.holders = holders
	return changed
}

// IsStable reports whether a volume needs neither a plan nor a scan.
func (r *StabilityRule) IsStable(row *messages.VolumeRow) bool {
	// A volume with lost ranges must stay visible, because the plan counts it for the status. After a recovery,
	// AwaitsScan is true while a member may have records that the catalog does not know. An empty volume has no copies
	// to plan (isPlannedVolume), so stableOn must not offer it to a rebalance.
	if row.State != messages.VolumeState_SEALED || row.SealedEnd == 0 || len(row.Lost) > 0 || row.AwaitsScan() ||
		len(row.Members) != tier.WantedOf(row, r.cluster.Tiers, int(r.cluster.ReplicationFactor)) {
		return false
	}
	domain := durability.DomainOf(r.cluster, row)
	goal := durability.Goal{Shape: durability.ShapeOf(row.Scheme(), len(row.Members)).By(domain)}
	members := make([]durability.Location, 0, 8)
	for _, m := range row.Members {
		at := r.places[m.Disk]
		if at.Disk == "" || !m.Whole() || goal.Crowding(at, members) == durability.Forbidden {
			return false
		}
		members = append(members, at)
	}
	_, narrow := r.holders.Above(goal.Shape, durability.Of(goal.Need, members))
	// A coded volume can have the right number of members, but one fragment twice and another not at all.
	return !narrow && row.Distinct((*messages.VolumeMember).Whole) == len(members)
}

// Count adds a stable volume to the count of its tier, or subtracts it.
func (r *StabilityRule) Count(row *messages.VolumeRow, sign int64) {
	r.ByTier[tierIndex(row)] += int(sign)
}

// stableOn returns the stable volumes with a copy on a disk.
func (in *Input) stableOn(disk string) []*messages.VolumeRow {
	if in.StableOn == nil {
		return nil
	}
	return in.StableOn(disk)
}
