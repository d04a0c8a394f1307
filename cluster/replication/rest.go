package replication

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Rest is the rule for the volumes that a plan need not look at: sealed, with exactly the wanted copies, all of them
// intact and on separate hosts that stay. Only a rebalance, or the dry run of a drain, moves such a volume.
type Rest struct {
	ByTier  [3]int // volumes at rest, by tier
	cluster *messages.ClusterRow
	hosts   map[string]string // of the disks that can hold copies; "" without a label
}

// NewRest returns the rule for the tiers of a cluster. It knows no disks yet.
func NewRest(cluster *messages.ClusterRow) *Rest {
	return &Rest{cluster: cluster, hosts: make(map[string]string)}
}

// Fits reports whether the tiers still want the same numbers of copies. A nil rule fits nothing.
func (r *Rest) Fits(cluster *messages.ClusterRow) bool {
	return r != nil && !slices.ContainsFunc(model.Tiers[:], func(t model.Tier) bool {
		return tier.Wanted(cluster.Tiers, t, int(cluster.ReplicationFactor)) !=
			tier.Wanted(r.cluster.Tiers, t, int(r.cluster.ReplicationFactor))
	})
}

// Learn takes the result of messages.DisksOf, and returns the disks whose volumes must be checked again.
func (r *Rest) Learn(disks []string, rows []*messages.WorkerRow) (changed []string) {
	for i, disk := range disks {
		host, held := r.hosts[disk]
		works := rows[i].Disk(disk).GetState() == messages.DiskState_DISK_HEALTHY
		switch holds := present(rows[i].State) && !rows[i].Draining && works; {
		case holds && (!held || host != rows[i].Host):
			r.hosts[disk], changed = rows[i].Host, append(changed, disk)
		case !holds && held:
			delete(r.hosts, disk)
			changed = append(changed, disk)
		}
	}
	return changed
}

// AtRest reports whether a volume needs neither a plan nor a scan.
func (r *Rest) AtRest(row *messages.VolumeRow) bool {
	if row.State != messages.VolumeState_SEALED || row.SealedEnd == 0 || len(row.Lost) > 0 || row.AwaitsScan() ||
		len(row.Members) != tier.WantedOf(row, r.cluster.Tiers, int(r.cluster.ReplicationFactor)) {
		return false
	}
	hosts := make([]string, 0, 8)
	for _, m := range row.Members {
		host, holds := r.hosts[m.Disk]
		if !holds || !m.Verified || m.Damaged || host != "" && slices.Contains(hosts, host) {
			return false
		}
		hosts = append(hosts, host)
	}
	return len(hosts) > 0 && row.Distinct((*messages.VolumeMember).Whole) == len(hosts)
}

// Count adds a volume at rest to the count of its tier, or subtracts it.
func (r *Rest) Count(row *messages.VolumeRow, sign int64) { r.ByTier[tierIndex(row)] += int(sign) }

// restingOn returns the volumes at rest with a copy on a disk.
func (in *Input) restingOn(disk string) []*messages.VolumeRow {
	if in.AtRestOn == nil {
		return nil
	}
	return in.AtRestOn(disk)
}
