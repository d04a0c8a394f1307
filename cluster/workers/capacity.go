package workers

import (
	"cmp"
	"slices"
	"time"

	"tiercel/cluster/capacity"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// MaxNamed limits the workers or disks listed in each warning of a capacity report.
const MaxNamed = 16

// Capacity sums what the workers reported of their disks, by disk type and by whether they
// take new content. Decommissioned workers do not count. In a sum, FreeBytes is what every tier
// may write, and WritableBytes is what tier 1 may write. Both leave out reserves, watermarks,
// and workers that are unreachable or being drained.
func (v *View) Capacity() []*messages.CapacityReport {
	type kind struct {
		diskType string
		accepts  bool
	}
	sums := make(map[kind]*messages.CapacityReport)
	var out []*messages.CapacityReport
	disks, parts := v.parts()
	for i, disk := range disks {
		r := v.Space[disk].Report
		k := kind{cmp.Or(r.DiskType, v.DiskRow(disk).DiskType), r.AcceptsWrites}
		sum := sums[k]
		if sum == nil {
			sum = &messages.CapacityReport{DiskType: k.diskType, AcceptsWrites: k.accepts}
			sums[k] = sum
			out = append(out, sum)
		}
		sum.TotalBytes += parts[i].Total
		// Tier 3 is the first to be rejected as a disk fills, and tier 1 the last.
		sum.FreeBytes += v.roomOf(parts[i], r, model.TierRebuildable)
		sum.WritableBytes += v.roomOf(parts[i], r, model.TierCritical)
		sum.UsedBytes += r.UsedBytes
		sum.Volumes += r.Volumes
		if r.Failing == "" {
			sum.OldestCheckSeconds = max(sum.OldestCheckSeconds, r.OldestCheckSeconds)
		}
		v.nameDisk(sum, disk, r)
	}
	// A data directory without content adds no space, but its warnings must be shown, so they go into the first sum.
	for i, node := range v.Nodes {
		s := v.Space[node]
		_, counted := slices.BinarySearch(disks, node)
		if s == nil || v.Rows[i].State >= messages.WorkerState_DECOMMISSIONED || counted {
			continue
		}
		if len(out) == 0 { // no disk takes content, and the warnings say why
			out = append(out, &messages.CapacityReport{})
		}
		v.nameDisk(out[0], node, s.Report)
	}
	return out
}

// roomOf returns how much of a disk's free space a tier may use. Disks on one file system all report the same free
// space, so the room is scaled down to the disk's part of it.
func (v *View) roomOf(part capacity.Part, r *messages.CapacityReport, t model.Tier) uint64 {
	room := placement.Room(r, v.Cluster.GetSettings().GetFullUsedShare(), t)
	if room <= 0 {
		return 0
	}
	return uint64(float64(room) * (float64(part.Free) / float64(r.WritableBytes)))
}

// parts returns the disks that count, and what each adds to the whole.
func (v *View) parts() (disks []string, parts []capacity.Part) {
	var sizes []capacity.Disk
	for i, disk := range v.Disks {
		s := v.Space[disk]
		row := v.DiskRows[i]
		if s == nil || row.State >= messages.WorkerState_DECOMMISSIONED {
			continue
		}
		w := capacity.Disk{
			FileSystem: s.Report.FileSystem, Total: s.Report.TotalBytes, Free: s.Report.WritableBytes,
			FileSystemTotal: s.Report.FileSystemTotalBytes, FileSystemFree: s.Report.FileSystemWritableBytes,
		}
		if row.State == messages.WorkerState_UNREACHABLE || row.Draining {
			w.Free = 0
		}
		disks = append(disks, disk)
		sizes = append(sizes, w)
	}
	return disks, capacity.Parts(sizes)
}

// nameDisk adds a disk to the warnings of a sum.
func (v *View) nameDisk(sum *messages.CapacityReport, disk string, r *messages.CapacityReport) {
	warning.AddTo(sum, warning.OnNode(messages.NodeOf(disk), r.Warnings))
	add := func(list *[]string, detail string) {
		if len(*list) < MaxNamed {
			*list = append(*list, disk+detail)
		}
	}
	switch warn := v.Cluster.GetSettings().GetWarnUsedShare(); {
	case !r.MetadataOnly && v.DiskRow(disk).GetDraining(): // once it is empty and closed, it reports no room
	// MetadataOnly marks a data directory that takes no volumes. It can reach the warning share, but is never listed as
	// a full disk.
	case !r.MetadataOnly && placement.ShortOfSpace(r):
		add(&sum.FullDisks, "")
	case warn > 0 && r.TotalBytes > 0 && 1-float64(r.FreeBytes)/float64(r.TotalBytes) >= warn:
		detail := ""
		if r.MetadataOnly { // no list of disks shows it
			detail = " (its data directory, " + r.Path + ")"
		}
		add(&sum.BeyondWarning, detail)
	}
	if slow := v.Scores[disk].GetSlow(); slow != "" {
		add(&sum.SlowDisks, " ("+slow+")")
	}
	if r.Missing {
		add(&sum.FailingDisks, " (missing: "+r.Failing+")")
	} else if r.Failing != "" {
		add(&sum.FailingDisks, " ("+r.Failing+")")
	}
}

// ScrubWarnings returns a warning if working disks have copies that were not checked within the scrub period.
func (v *View) ScrubWarnings(now time.Time) []*messages.Warning {
	settings := v.Cluster.GetSettings()
	period := settings.GetScrubPeriodSeconds()
	if period == 0 || settings.GetScrubBytesPerSecond() == 0 {
		return nil
	}
	var late []string
	for disk, s := range v.reported() {
		if s.Report.OldestCheckSeconds > period && s.Report.Failing == "" && s.Present(now) {
			late = append(late, disk)
		}
	}
	if len(late) == 0 {
		return nil
	}
	return []*messages.Warning{warning.ScrubOverdue.Newf("the disk of %s has copies that were not checked within "+
		"scrub_period_seconds (%d), so damage may go unnoticed; reduce its load, or extend the period",
		warning.NamedOf(late[:min(len(late), MaxNamed)], len(late)), period)}
}
