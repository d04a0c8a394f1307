package replication

import (
	"fmt"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// If fewer hosts stay than a scheme needs, cluster/compaction moves its content to replicas. This file forecasts that.

// stays reports whether a disk remains in the cluster, even if it is unreachable now.
func stays(d *Disk) bool { return d.State < messages.WorkerState_DECOMMISSIONED && !d.Draining }

// spareByDomain returns the sum of Disk.Spare for each host, or each disk, that stays.
func spareByDomain(disks []Disk, domain durability.Level) map[string]int64 {
	spare := make(map[string]int64)
	for i := range disks {
		if d := &disks[i]; stays(d) {
			spare[d.Location().DomainID(domain)] += max(0, d.Spare)
		}
	}
	return spare
}

// replicasOf returns how many replicas the content of a coded volume gets.
func (p *planner) replicasOf(row *messages.VolumeRow) int {
	return max(1, min(len(p.spare), tier.Wanted(p.in.Tiers, model.Tier(row.Tier), p.in.ReplicationFactor)))
}

// roomForReplicas reports whether content of a coded volume can move to replicas now.
func (p *planner) roomForReplicas(row *messages.VolumeRow) bool {
	roomy := 0
	for _, bytes := range p.spare { // a count: the order does not matter
		roomy += one(bytes > 0)
	}
	return roomy >= p.replicasOf(row)
}

// replicasAreWeaker reports whether the members that stay of a coded volume survive more than replicas would.
func (p *planner) replicasAreWeaker(row *messages.VolumeRow) bool {
	now := durability.OfVolume(row, func(disk string) (durability.Location, bool) {
		if d := p.disks[disk]; d != nil && canHold(d) {
			return d.Location(), true
		}
		return durability.Location{}, false
	})
	replicas := durability.ShapeOf(model.Replicated, p.replicasOf(row)).By(p.domain())
	return !p.staying.Best(replicas).Survives.Keeps(now)
}

const weakerReplicas = "replicas would survive less than the remaining fragments; add a host, or change the rule"

// toReplicas returns the coded volumes whose content some drains move to replicas, and warnings about the
// space that this takes.
func (p *planner) toReplicas(drains []JobKey) (moves []Move, warnings []string) {
	var content, before, after, room int64
	freed := make(map[string]int64)
	starts := true
	for _, row := range p.in.Rows {
		from := slices.IndexFunc(drains, func(k JobKey) bool { return k.holds(row) })
		if from < 0 || !row.Scheme().Coded() || row.LiveBytes <= 0 ||
			p.staying.Fits(durability.ShapeOf(row.Scheme(), 0).By(durability.DomainOf(p.cluster, row))) {
			continue
		}
		if p.replicasAreWeaker(row) {
			warnings = []string{fmt.Sprintf("the drain cannot finish: %d %ss are too few for %s; %s",
				len(p.spare), p.domain(), row.Scheme().Label(), weakerReplicas)}
			continue
		}
		// The sizes in the row of a coded volume are those of one member. Its content is spread over k of them.
		bytes := row.LiveBytes * int64(row.Scheme().Data())
		length := int64(max(row.SealedEnd, row.CommittedEnd))
		content += bytes
		after += bytes * int64(p.replicasOf(row))
		starts = starts && p.roomForReplicas(row)
		for _, m := range row.Members {
			before += length
			if d := p.disks[m.Disk]; d != nil && stays(d) {
				freed[d.Location().DomainID(p.domain())] += length
			}
		}
		moves = append(moves, Move{
			Volume: row.Id, Tier: model.Tier(row.Tier), Bytes: uint64(bytes), From: drains[from].Subject,
			Job: drains[from],
			Why: fmt.Sprintf("too few %ss remain for %v: its content moves to replicas", p.domain(), row.Scheme()),
		})
	}
	if len(moves) == 0 {
		return nil, warnings
	}
	for host, bytes := range p.spare { // a sum: the order does not matter
		room += min(bytes+freed[host], content) // a host takes only one replica
	}
	warnings = append(warnings, fmt.Sprintf(
		"%d %[2]ss are too few for erasure-coded content, which moves to replicas and "+
			"then takes %s of disk instead of %s; add a %[2]s first to avoid that",
		len(p.spare), p.domain(), size(after), size(before)))
	// room includes the space that the fragments free as they go. starts says that the first replicas fit before that.
	if room < after || !starts {
		warnings = append(warnings, noRoomForReplicas+", so the drain cannot finish; add a host or delete files")
	}
	return moves, warnings
}

const noRoomForReplicas = "the remaining hosts have too little room for replicas of the coded content"

func size(bytes int64) string {
	if bytes < 1<<30 {
		return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
	}
	return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
}

// DrainWarnings says what a drain of the disks of one host does to coded content, if it cannot stay coded.
func DrainWarnings(in Input, drains ...JobKey) []string {
	_, warnings := newPlanner(whileDraining(in, drains)).toReplicas(drains)
	return warnings
}
