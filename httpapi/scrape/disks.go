package scrape

import (
	"context"
	"slices"

	"tiercel/cluster/names"
	"tiercel/httpapi/admin"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/internal/metrics"
	"tiercel/messages"
)

const (
	// maxMeteredDisks bounds the label disk. The series of the cluster cover all disks.
	maxMeteredDisks = 5000
	diskLabels      = "disk host path worker"
)

// meteredDisk is a disk with the values of diskLabels.
type meteredDisk struct {
	api.Disk
	labels []string
}

// readDisks returns the disks of the reachable workers, or nil if the master does not answer.
func readDisks(s *request.Env, ctx context.Context, table names.Table) (disks []meteredDisk) {
	reply, _ := request.Ask[*messages.ListWorkersReply](ctx, s.Gateway, &messages.ListWorkers{})
	for _, w := range reply.GetWorkers() {
		// The later states are DECOMMISSIONED and LEFT.
		if w.Row.GetState() >= messages.WorkerState_UNREACHABLE {
			continue
		}
		for _, d := range admin.DisksOf(w) {
			disks = append(disks, meteredDisk{d, []string{d.DiskID, w.HostName, d.Path, table.Name(w.Node)}})
		}
	}
	return disks[:min(len(disks), maxMeteredDisks)]
}

var diskFamilies = []metrics.Family[*figures]{
	metrics.Many("tiercel_cluster_disks", "state", "Disks: healthy, slow, draining, failed, missing, offline.",
		func(f *figures, emit metrics.Emit) {
			if d := f.status.Disks; d != nil {
				emit(float64(d.Healthy), api.DiskHealthy)
				emit(float64(d.Slow), api.DiskSlow)
				emit(float64(d.Draining), api.DiskDraining)
				emit(float64(d.Failed), api.DiskFailed)
				emit(float64(d.Missing), api.DiskMissing)
				emit(float64(d.Offline), "offline")
			}
		}),
	metrics.Many("tiercel_cluster_oldest_check_seconds", "", "Age of the oldest scrub check on any disk.",
		func(f *figures, emit metrics.Emit) {
			if d := f.status.Disks; d != nil {
				emit(float64(d.OldestCheckSeconds))
			}
		}),
	metrics.Many("tiercel_cluster_scrub_period_seconds", "", "Time in which scrub must check all copies, if it is on.",
		func(f *figures, emit metrics.Emit) {
			if s := f.reply.Cluster.GetSettings(); s.GetScrubBytesPerSecond() > 0 && s.ScrubPeriodSeconds > 0 {
				emit(float64(s.ScrubPeriodSeconds))
			}
		}),
	metrics.Many("tiercel_disk_state", "state "+diskLabels, "1, with the present state of the disk.",
		func(f *figures, emit metrics.Emit) {
			for _, d := range f.disks {
				emit(1, slices.Concat([]string{d.State}, d.labels)...)
			}
		}),
	byDisk("tiercel_disk_capacity_bytes", "Size of the disk.", func(d api.Disk) *int64 { return d.TotalBytes }),
	byDisk("tiercel_disk_used_bytes", "Space that its volumes take.", func(d api.Disk) *int64 { return d.UsedBytes }),
	byDisk("tiercel_disk_free_bytes", "Space for new content.", func(d api.Disk) *int64 { return d.FreeBytes }),
	byDisk("tiercel_disk_busy_ratio", "Share of the time in which it was busy.",
		func(d api.Disk) *float64 { return d.IOLoad }),
	byDisk("tiercel_disk_oldest_check_seconds", "Age of its oldest scrub check.",
		func(d api.Disk) *int64 { return d.OldestCheckSeconds }),
}

// byDisk declares a family with a series for each disk whose value is known.
func byDisk[N int64 | float64](name, help string, read func(api.Disk) *N) metrics.Family[*figures] {
	return metrics.Many(name, diskLabels, help, func(f *figures, emit metrics.Emit) {
		for _, d := range f.disks {
			if value := read(d.Disk); value != nil {
				emit(float64(*value), d.labels...)
			}
		}
	})
}
