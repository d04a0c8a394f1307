package workers

import (
	"tiercel/cluster/capacity"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// MaxNamed limits the workers listed in each warning of a capacity report.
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
	nodes, parts := v.parts()
	for i, node := range nodes {
		r := v.Space[node].Report
		k := kind{r.DiskType, r.AcceptsWrites}
		sum := sums[k]
		if sum == nil {
			sum = &messages.CapacityReport{DiskType: k.diskType, AcceptsWrites: k.accepts}
			sums[k] = sum
			out = append(out, sum)
		}
		sum.TotalBytes += parts[i].Total
		sum.FreeBytes += v.roomOf(parts[i], r, model.TierRebuildable)
		sum.WritableBytes += v.roomOf(parts[i], r, model.TierCritical)
		sum.UsedBytes += r.UsedBytes
		sum.Volumes += r.Volumes
		v.nameDisk(sum, node, r)
	}
	return out
}

// roomOf returns how much of a worker's part of the free space a tier may use.
func (v *View) roomOf(part capacity.Part, r *messages.CapacityReport, t model.Tier) uint64 {
	room := placement.Room(r, v.Cluster.GetSettings().GetFullUsedShare(), t)
	if room <= 0 {
		return 0
	}
	return uint64(float64(room) * (float64(part.Free) / float64(r.WritableBytes)))
}

// parts returns the workers that count, and what each adds to the whole.
func (v *View) parts() (nodes []string, parts []capacity.Part) {
	var workers []capacity.Worker
	for i, node := range v.Nodes {
		s, row := v.Space[node], v.Rows[i]
		if s == nil || row.State >= messages.WorkerState_DECOMMISSIONED {
			continue
		}
		w := capacity.Worker{
			FileSystem: s.Report.FileSystem, Total: s.Report.TotalBytes, Free: s.Report.WritableBytes,
			FileSystemTotal: s.Report.FileSystemTotalBytes, FileSystemFree: s.Report.FileSystemWritableBytes,
		}
		if row.State == messages.WorkerState_UNREACHABLE || row.Draining {
			w.Free = 0
		}
		nodes, workers = append(nodes, node), append(workers, w)
	}
	return nodes, capacity.Parts(workers)
}

// nameDisk adds a worker to the warnings of its sum.
func (v *View) nameDisk(sum *messages.CapacityReport, node string, r *messages.CapacityReport) {
	warning.AddTo(sum, warning.OnNode(node, r.Warnings))
	full := placement.ShortOfSpace(r)
	if full && len(sum.FullDisks) < MaxNamed {
		sum.FullDisks = append(sum.FullDisks, node)
	}
	if warn := v.Cluster.GetSettings().GetWarnUsedShare(); warn > 0 && !full && r.TotalBytes > 0 &&
		len(sum.BeyondWarning) < MaxNamed &&
		1-float64(r.FreeBytes)/float64(r.TotalBytes) >= warn {
		sum.BeyondWarning = append(sum.BeyondWarning, node)
	}
	if slow := v.Scores[node].GetSlow(); slow != "" && len(sum.SlowDisks) < MaxNamed {
		sum.SlowDisks = append(sum.SlowDisks, node+" ("+slow+")")
	}
	if r.Failing != "" && len(sum.FailingDisks) < MaxNamed {
		sum.FailingDisks = append(sum.FailingDisks, node+" ("+r.Failing+")")
	}
}
