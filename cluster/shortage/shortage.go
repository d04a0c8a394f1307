package shortage

import (
	"fmt"
	"slices"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/cluster/voters"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// Of returns a warning for each shortage. Workers that have left, are decommissioned or are draining do not count.
// nodes has the node id of each row.
func Of(cluster *messages.ClusterRow, nodes []string, rows []*messages.WorkerRow) (out []*messages.Warning) {
	if cluster == nil {
		return nil
	}
	hosts, stay := present(nodes, rows)
	// Kept ignores an expiry of the licence, which takes neither copies nor votes from the registered nodes.
	grant := license.Of(cluster.License).Kept()
	for _, t := range model.Tiers {
		switch {
		// The licence gives such a tier only one copy, so more workers would not help it.
		case !license.Replicates(cluster, t):
		case cluster.SingleHost:
			out = append(out, copiesOnDisks(cluster, t, workingDisks(nodes, rows))...)
		default:
			out = append(out, copies(cluster, t, hosts, stay, decommissioned(rows), workingDisks(nodes, rows))...)
		}
	}
	// Failover is wanted and licensed, but two hosts get only one voter and a standby. A single host gets no warning.
	if cluster.Failover && grant.Has(license.Failover) && hosts == 2 && voters.Size(hosts, true) == 1 {
		out = append(out, warning.NoFailover.Newf(
			"no other node takes over by itself when the master fails: that needs 3 hosts, and there are 2; add one"))
	}
	return out
}

// Waits reports whether writes of any tier wait because there are too few workers.
func Waits(cluster *messages.ClusterRow, nodes []string, rows []*messages.WorkerRow) bool {
	domains, stay := present(nodes, rows)
	if cluster.GetSingleHost() {
		domains = workingDisks(nodes, rows)
	}
	// Decommissioned workers take no writes, but still count for the default of min_copies. Only their removal by an
	// operator lowers that.
	owned := tier.Domains(cluster.GetSingleHost(), stay+decommissioned(rows))
	return slices.ContainsFunc(model.Tiers[:], func(t model.Tier) bool {
		return stay > 0 && license.Replicates(cluster, t) && domains < tier.MinCopies(cluster.GetTiers(), t, owned)
	})
}

// BlockedRepair returns a warning if content has fewer copies or fragments than its rule asks for, and a job that would
// restore them is paused or cannot continue. Otherwise it returns nil.
func BlockedRepair(s *messages.ClusterStatusReply) *messages.Warning {
	for _, job := range s.Jobs {
		repairs := job.Kind == messages.JobKind_REPAIR || job.Kind == messages.JobKind_EVACUATION ||
			job.Kind == messages.JobKind_ADAPT
		if !repairs || !job.Active() {
			continue
		}
		why := "its job is paused"
		if len(job.Blockers) > 0 {
			why = job.Blockers[0]
		} else if job.State != messages.JobState_PAUSED {
			continue
		}
		for _, c := range s.VolumeTotals.GetClasses() {
			// Only an adaptation has a tier. Repairs and evacuations concern all tiers.
			if (job.Tier == 0 || job.Tier == c.Tier) && lacksMembers(s.Cluster, c) {
				return warning.RepairBlocked.Newf("content of tier %d has less redundancy than its rule asks for, and "+
					"the repair cannot continue: %s", c.Tier, why)
			}
		}
	}
	return nil
}

func lacksMembers(cluster *messages.ClusterRow, c *messages.VolumeTotals_Class) bool {
	t := model.Tier(c.Tier)
	scheme := model.Scheme(c.Erasure)
	wanted := tier.Wanted(cluster.GetTiers(), t, int(cluster.GetReplicationFactor()))
	if scheme.Coded() {
		wanted = scheme.Fragments()
	}
	return c.LiveBytes > 0 && int(c.VerifiedCopies) < wanted && license.Replicates(cluster, t)
}

// present counts the workers that stay, and the hosts on which they have a disk that stays.
func present(nodes []string, rows []*messages.WorkerRow) (hosts, stay int) {
	on := make(map[string]bool)
	for i, row := range rows {
		if row.State == messages.WorkerState_LEFT || row.State == messages.WorkerState_DECOMMISSIONED || row.Draining {
			continue
		}
		stay++
		// A worker that has no disk yet is about to report some.
		if disks := row.ContentDisks(nodes[i]); len(disks) == 0 || slices.ContainsFunc(disks, stays) {
			on[row.HostID(nodes[i])] = true
		}
	}
	return len(on), stay
}

// decommissioned counts the workers that are down for long, and that no operator has removed.
func decommissioned(rows []*messages.WorkerRow) (n int) {
	for _, row := range rows {
		if row.State == messages.WorkerState_DECOMMISSIONED {
			n++
		}
	}
	return n
}

func stays(d *messages.DiskRow) bool {
	return !d.Draining && d.State < messages.DiskState_DISK_REPLACED
}

// workingDisks counts the disks that stay, and of which the log has no fault.
func workingDisks(nodes []string, rows []*messages.WorkerRow) (n int) {
	for i, row := range rows {
		for _, d := range row.ContentDisks(nodes[i]) {
			leaves := row.State == messages.WorkerState_LEFT || row.Draining || d.Draining
			if !leaves && d.State == messages.DiskState_DISK_HEALTHY {
				n++
			}
		}
	}
	return n
}

// copiesOnDisks is copies for a cluster whose failure domain is the disk.
func copiesOnDisks(cluster *messages.ClusterRow, t model.Tier, disks int) []*messages.Warning {
	have := counted(disks, "disk works", "disks work")
	if least := tier.MinCopies(cluster.Tiers, t, tier.Domains(true, 1)); disks < least {
		return warning.WritesBlocked.Each(fmt.Sprintf("writes to tier %d are blocked: they need %d separate disks "+
			"(min_copies), but only %s; add or replace a disk. To accept writes with fewer copies, remove the lost "+
			"disks with 'tiercel disks rm', or run 'tiercel storage tier set %[1]d --min-copies 1'", t, least, have))
	}
	if wanted := tier.Wanted(cluster.Tiers, t, int(cluster.ReplicationFactor)); disks < wanted {
		return warning.TooFewHosts.Each(fmt.Sprintf("tier %d needs %d separate disks for its copies, but only %s; "+
			"add disks or workers, or lower the copies of tier %[1]d", t, wanted, have))
	}
	return nil
}

// acrossDisksCommands returns the commands that let a single host use its disks as failure domains.
func acrossDisksCommands(cluster *messages.ClusterRow) string {
	const consent = "'tiercel config set placement.across_disks=true'"
	if cluster.GetClusterVersion() < model.Version02 {
		return "'tiercel upgrade finalize', then " + consent
	}
	return consent
}

// copies returns the warning of a tier that has too few hosts: for its writes (min_copies), or else for all its copies.
// stay counts the workers that remain, hosts their hosts, down the decommissioned workers, and disks the working ones.
func copies(cluster *messages.ClusterRow, t model.Tier, hosts, stay, down, disks int) []*messages.Warning {
	remedy := fmt.Sprintf("add workers, or lower the copies of tier %d", t)
	// The only worker of the cluster could keep its copies on separate disks, but that needs the operator's consent.
	if stay == 1 && down == 0 && disks > 1 && !cluster.GetSettings().GetAcrossDisks() {
		remedy = "add workers, or keep the copies on its separate disks, which takes that many times the space: " +
			acrossDisksCommands(cluster)
	}
	// The workers outnumber their hosts, so it is hosts that are lacking.
	if hosts < stay {
		remedy = "add a worker on another host or, for a local test, restart each node with its own --host"
	}
	have := counted(stay, "worker is", "workers are") + " on " + counted(hosts, "host", "hosts")
	if least := tier.MinCopies(cluster.Tiers, t, stay+down); hosts < least {
		// Writes are blocked only because the decommissioned workers raise the default of min_copies.
		if hosts >= tier.MinCopies(cluster.Tiers, t, stay) {
			remedy = "start a worker that is down, or add one. To accept writes with one copy, remove the lost " +
				"workers with 'tiercel workers rm', or run 'tiercel storage tier set 1 --min-copies 1'"
		}
		return warning.WritesBlocked.Each(fmt.Sprintf("writes to tier %d are blocked: they need %d separate hosts "+
			"(min_copies), but %s; %s", t, least, have, remedy))
	}
	if wanted := tier.Wanted(cluster.Tiers, t, int(cluster.ReplicationFactor)); hosts < wanted {
		return warning.TooFewHosts.Each(fmt.Sprintf("tier %d needs %d separate hosts for its copies, but %s; %s",
			t, wanted, have, remedy))
	}
	return nil
}

func counted(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// New returns the shortages that are in after and not in before.
func New(before, after []string) []string {
	return slices.DeleteFunc(slices.Clone(after), func(s string) bool { return slices.Contains(before, s) })
}
