package scrape

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/admin"
	"tiercel/httpapi/api"
	"tiercel/httpapi/links"
	"tiercel/httpapi/request"
	"tiercel/internal/metrics"
	"tiercel/messages"
)

// figures is what the master knows of the cluster. A part that could not be read is nil, and has no series.
type figures struct {
	reply   *messages.ClusterStatusReply
	status  *api.ClusterStatus
	copies  *messages.DescribeReplicationReply
	archive *messages.DescribeArchiveReply
	links   []*messages.LinkStatus
	disks   []meteredDisk
}

// readFigures returns nil unless a quorum confirms the status.
func readFigures(s *request.Env, ctx context.Context) *figures {
	reply, err := s.Gateway.Status(ctx)
	// An unchecked reply comes from this node's catalog alone, and may be out of date.
	if err != nil || reply.GetError() != nil || reply.Unchecked {
		return nil
	}
	f := &figures{reply: reply, status: admin.NewStatus(reply)}
	if f.status.State == "no_master" {
		return nil
	}
	f.copies, _ = request.Ask[*messages.DescribeReplicationReply](ctx, s.Gateway, &messages.DescribeReplication{})
	admin.AddSurvival(f.status, reply, f.copies)
	f.archive, _ = request.Ask[*messages.DescribeArchiveReply](ctx, s.Gateway, &messages.DescribeArchive{})
	// Warn also turns the state to degraded if a link is disconnected or has held files.
	f.links = links.Warn(s, f.status)
	f.disks = readDisks(s, ctx, s.LearnNames(reply))
	return f
}

var clusterFamilies = []metrics.Family[*figures]{
	metrics.Many("tiercel_cluster_state", "state", "1 for the present state: healthy, degraded, read_only.",
		func(f *figures, emit metrics.Emit) {
			for _, state := range []string{"healthy", "degraded", "read_only"} {
				emit(metrics.Bool(f.status.State == state), state)
			}
		}),
	metrics.Many("tiercel_cluster_workers", "state", "Workers: healthy, degraded, unreachable, decommissioned.",
		func(f *figures, emit metrics.Emit) {
			w := admin.WorkersOf(f.reply)
			emit(float64(*w.Healthy), "healthy")
			emit(float64(*w.Degraded), "degraded")
			emit(float64(*w.Unreachable), "unreachable")
			emit(float64(*w.Decommissioned), "decommissioned")
		}),
	metrics.One("tiercel_cluster_hosts_in_maintenance", "Hosts in maintenance, whether they run or not.",
		func(f *figures) int64 { return int64(len(f.reply.Cluster.GetMaintenance())) }),
	metrics.Many("tiercel_cluster_troubled_disks", "problem", "Disks that are full, failing, slow; up to 16 of a type.",
		func(f *figures, emit metrics.Emit) {
			var full, failing, slow int
			for _, c := range f.reply.Capacity {
				full += len(c.FullDisks)
				failing += len(c.FailingDisks)
				slow += len(c.SlowDisks)
			}
			emit(float64(full), "full")
			emit(float64(failing), "failing")
			emit(float64(slow), "slow")
		}),
	metrics.Many("tiercel_cluster_troubled_host_pairs", "problem", "Pairs of hosts that are cut, slow, saturated.",
		func(f *figures, emit metrics.Emit) {
			emit(float64(f.reply.Network.GetCut()), "cut")
			emit(float64(f.reply.Network.GetSlow()), "slow")
			emit(float64(f.reply.Network.GetSaturated()), "saturated")
		}),
	metrics.Many("tiercel_cluster_host_pair_problem", "from problem to", "1 for each such pair; up to 6 for a problem.",
		func(f *figures, emit metrics.Emit) {
			for _, p := range f.reply.Network.GetPairs() {
				emit(1, p.From.GetHost(), strings.ToLower(p.Kind.String()), p.To.GetHost())
			}
		}),
	metrics.One("tiercel_cluster_slow_links", "Hosts whose link is much slower than the others; up to 6.",
		func(f *figures) int64 { return int64(len(f.reply.Network.GetSlowLinks())) }),
	metrics.Many("tiercel_cluster_key_bytes", "key version",
		"Live content by key; (none) and (customer) have version 0.", countKeys),
	byDiskType("tiercel_cluster_capacity_bytes", "Size of the disks.",
		func(d *api.DiskCapacity) int64 { return d.TotalBytes }),
	byDiskType("tiercel_cluster_used_bytes", "Space that volumes take, all copies counted.",
		func(d *api.DiskCapacity) int64 { return d.UsedBytes }),
	byDiskType("tiercel_cluster_free_bytes", "Space that every tier may write.",
		func(d *api.DiskCapacity) int64 { return d.FreeBytes }),
	metrics.One("tiercel_cluster_files", "Files of all tenants.",
		func(f *figures) int64 { return f.files().Count }),
	metrics.One("tiercel_cluster_logical_bytes", "Content of all files, counted once.",
		func(f *figures) int64 { return f.files().LogicalBytes }),
	byScheme("tiercel_cluster_content_bytes", "Live content, by the lost hosts that it survives now; -1: unreadable.",
		(*messages.ContentByScheme).GetContentBytes),
	byScheme("tiercel_cluster_content_disk_bytes", "Space that all copies or fragments of that content take.",
		(*messages.ContentByScheme).GetDiskBytes),
	metrics.Many("tiercel_cluster_survivable_losses", "level tier",
		"Losses that a tier and the log survive: disk, host, rack, datacenter; -1: unavailable.",
		func(f *figures, emit metrics.Emit) {
			for tier, s := range f.status.SurvivesByTier {
				emit(float64(s.Disks), "disk", tier)
				emit(float64(s.Hosts), "host", tier)
				emit(float64(s.Racks), "rack", tier)
				emit(float64(s.Datacenters), "datacenter", tier)
			}
		}),
	metrics.One("tiercel_cluster_unconverted_bytes", "Bytes that do not have the erasure scheme of their rule yet.",
		func(f *figures) int64 { return admin.EncodingOf(f.reply).UnconvertedBytes }),
	metrics.Many("tiercel_cluster_dead_bytes", "", "Deleted content that is still on disk, all copies counted.",
		func(f *figures, emit metrics.Emit) {
			if space := f.reply.Space; space != nil {
				emit(float64(space.DeadBytes))
			}
		}),
	metrics.Many("tiercel_cluster_pinned_bytes", "kind", "Dead bytes that pins hold: download, link, backup, replay.",
		func(f *figures, emit metrics.Emit) {
			if space := admin.SpaceOf(f.reply.Space, false); space != nil {
				for kind, bytes := range space.PinnedBytesByKind {
					emit(float64(bytes), kind)
				}
			}
		}),
	byRemoval("tiercel_cluster_lifecycle_files_total", "Files that rules have removed: expired, evicted, old_version.",
		(*messages.FileCount).GetFiles),
	byRemoval("tiercel_cluster_lifecycle_bytes_total", "Content that rules have removed, counted once.",
		(*messages.FileCount).GetBytes),
	metrics.One("tiercel_cluster_expired_uploads_total", "Idle uploads that were aborted.",
		func(f *figures) uint64 { return f.reply.Expiry.GetTotals().GetUploads() }),

	byTier("tiercel_cluster_debt_bytes", "", "Bytes in use times the copies that they lack.",
		func(t *messages.TierReplication, emit metrics.Emit) { emit(float64(t.DebtBytes)) }),
	byTier("tiercel_cluster_debt_age_seconds", "", "How long this master has seen copies missing.",
		func(t *messages.TierReplication, emit metrics.Emit) { emit(t.OldestDebtSeconds) }),
	byTier("tiercel_cluster_volumes", "state", "Volumes: open, sealed, retiring.",
		func(t *messages.TierReplication, emit metrics.Emit) {
			emit(float64(t.Open), "open")
			emit(float64(t.Sealed), "sealed")
			emit(float64(t.Retiring), "retiring")
		}),
	byTier("tiercel_cluster_troubled_volumes", "problem", "Volumes that are degraded, stranded, lost.",
		func(t *messages.TierReplication, emit metrics.Emit) {
			emit(float64(t.Degraded), "degraded")
			emit(float64(t.Stranded), "stranded")
			emit(float64(t.Lost), "lost")
		}),
	byTier("tiercel_cluster_narrow_volumes", "", "Volumes that would survive more losses on other disks.",
		func(t *messages.TierReplication, emit metrics.Emit) { emit(float64(t.Narrow)) }),
	metrics.Many("tiercel_cluster_jobs", "kind state", "Jobs that are running or paused.", countJobs),
	metrics.One("tiercel_cluster_storm_brake_engaged", "1 while the storm brake holds mass repair back.",
		func(f *figures) float64 { return metrics.Bool(f.reply.Cluster.GetBrake().GetEngaged()) }),
	metrics.Many("tiercel_cluster_archive_lag_seconds", "", "Age of the oldest change that is not archived.",
		func(f *figures, emit metrics.Emit) {
			if f.archive.GetIntervalMs() != 0 {
				emit(float64(f.archive.LagMs) / 1000)
			}
		}),
	metrics.Many("tiercel_cluster_backup_age_seconds", "",
		"Age of the last complete backup with content, or of the cluster if it has none.",
		func(f *figures, emit metrics.Emit) {
			at := cmp.Or(f.reply.Cluster.GetLastBackup().GetAtUnixMs(), f.reply.Cluster.GetCreatedUnixMs())
			emit(max(0, time.Since(time.UnixMilli(at)).Seconds()))
		}),
	metrics.Many("tiercel_cluster_license_remaining_seconds", "", "Time until the licence expires, if there is one.",
		func(f *figures, emit metrics.Emit) {
			if end := f.reply.License.GetLicense().GetExpiresUnixMs(); end != 0 {
				emit(time.Until(time.UnixMilli(end)).Seconds())
			}
		}),

	byLink("tiercel_link_lag_seconds", "Age of the oldest change that may not have arrived.",
		func(l api.Link) float64 { return l.LagSeconds }),
	byLink("tiercel_link_backlog_files", "Changed paths that were not sent yet.",
		func(l api.Link) float64 { return float64(l.Backlog.Files) }),
	byLink("tiercel_link_backlog_bytes", "Content that was not sent yet.",
		func(l api.Link) float64 { return float64(l.Backlog.Bytes) }),
	byLink("tiercel_link_held_files", "Files that cannot be sent.",
		func(l api.Link) float64 { return float64(l.Held) }),
	byLink("tiercel_link_conflict_files", "Versions that lost a conflict and are kept.",
		func(l api.Link) float64 { return float64(l.Conflicts) }),
	byLink("tiercel_link_connected", "1 while the two clusters have contact.",
		func(l api.Link) float64 { return metrics.Bool(l.Error == nil) }),
}

func (f *figures) files() *api.StatusFiles {
	if f.status.Files == nil {
		return &api.StatusFiles{}
	}
	return f.status.Files
}

func countKeys(f *figures, emit metrics.Emit) {
	account := admin.KeysOf(f.reply)
	emit(float64(account.UnencryptedBytes), "(none)", "0")
	emit(float64(account.CustomerKeyBytes), "(customer)", "0")
	bytes := make(map[[2]string]int64) // unknown or retired versions can have the same labels
	for _, k := range account.Keys {
		bytes[[2]string{k.Name, strconv.FormatInt(k.Version, 10)}] += k.ContentBytes
	}
	for labels, n := range bytes {
		emit(float64(n), labels[:]...)
	}
}

func countJobs(f *figures, emit metrics.Emit) {
	for kind, name := range messages.JobKind_name {
		// 0 is the unspecified kind. Every other kind has its series even without jobs.
		if kind == 0 {
			continue
		}
		count := make(map[messages.JobState]float64)
		for _, job := range f.reply.Jobs {
			if int32(job.Kind) == kind {
				count[job.State]++
			}
		}
		emit(count[messages.JobState_RUNNING], strings.ToLower(name), "running")
		emit(count[messages.JobState_PAUSED], strings.ToLower(name), "paused")
	}
}

func byDiskType(name, help string, read func(*api.DiskCapacity) int64) metrics.Family[*figures] {
	return metrics.Many(name, "disk_type", help, func(f *figures, emit metrics.Emit) {
		for diskType, d := range admin.CapacityOf(f.reply.Capacity).ByDiskType {
			emit(float64(read(d)), diskType)
		}
	})
}

func byRemoval(name, help string, read func(*messages.FileCount) uint64) metrics.Family[*figures] {
	return metrics.Many(name, "reason", help, func(f *figures, emit metrics.Emit) {
		totals := f.reply.Expiry.GetTotals()
		emit(float64(read(totals.GetExpired())), "expired")
		emit(float64(read(totals.GetEvicted())), "evicted")
		emit(float64(read(totals.GetVersions())), "old_version")
	})
}

func byTier(name, labels, help string, read func(*messages.TierReplication, metrics.Emit)) metrics.Family[*figures] {
	return metrics.Many(name, labels+" tier", help, func(f *figures, emit metrics.Emit) {
		for _, t := range f.copies.GetTiers() {
			read(t, func(value float64, labels ...string) { emit(value, append(labels, strconv.Itoa(int(t.Tier)))...) })
		}
	})
}

// byLink declares a family with a series for each link. A cluster has at most 64 of them.
func byLink(name, help string, read func(api.Link) float64) metrics.Family[*figures] {
	return metrics.Many(name, "link", help, func(f *figures, emit metrics.Emit) {
		for _, status := range f.links {
			l := links.Describe(status)
			emit(read(l), l.Name)
		}
	})
}

func byScheme(name, help string, value func(*messages.ContentByScheme) int64) metrics.Family[*figures] {
	return metrics.Many(name, "scheme survives", help, func(f *figures, emit metrics.Emit) {
		for _, s := range f.reply.VolumeTotals.GetByScheme() {
			emit(float64(value(s)), cmp.Or(model.Scheme(s.Erasure).Label(), "replicas"), strconv.Itoa(int(s.Tolerates)))
		}
	})
}
