package membership

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/capacity"
	"tiercel/cluster/disks"
	"tiercel/cluster/health"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// workerDisks is the newest report of a worker's disks.
type workerDisks struct {
	health.DiskWatch
	report   *messages.WorkerReport
	at       time.Time // when it arrived
	direct   bool      // it is not from a heartbeat
	outdated uint64    // lookups up to this number may lack the newest ChangeDisks
}

// reportOverdue is the age of a WorkerReport from which a heartbeat replaces it. Before that, the heartbeat may be the
// older of the two.
const reportOverdue = 3 * time.Second

// onDisks stores a report, and logs what has changed. A report may arrive before its worker is registered.
func (ms *Membership) onDisks(ctx *runtime.Context, node string, m *messages.WorkerReport, direct bool) {
	w := ms.disks[node]
	row := ms.row(node)
	switch {
	// The report is from an earlier process, or too many unregistered nodes have reports here already.
	case m.Incarnation < row.GetIncarnation(), w == nil && row == nil && len(ms.disks) >= maxGreets:
		return
	case w == nil:
		w = &workerDisks{}
		ms.disks[node] = w
	// A heartbeat does not replace a recent report of the worker itself; see reportOverdue.
	case !direct && w.direct && w.report.Incarnation == m.Incarnation && ctx.Now().Sub(w.at) < reportOverdue:
		return
	}
	w.report = m
	w.at = ctx.Now()
	w.direct = direct
	ms.updateDisks(ctx, node, row)
	if slices.ContainsFunc(row.GetDisks(), func(d *messages.DiskRow) bool {
		leaving := d.Draining || d.State != messages.DiskState_DISK_HEALTHY
		// The disk with the node's id is the data directory, which is never closed. A disk that is no longer reported
		// needs no notice.
		return leaving && d.Id != node && health.ReportOf(m, d.Id) != nil
	}) { // the worker closes such a disk once it has no volumes
		infos, _ := ms.describeDisks(node, row)
		ctx.Send(ctx.Runtime().Peer(model.NodeID(node), messages.WorkerPath),
			&messages.WorkerInfo{Node: node, Row: row, Disks: infos})
	}
}

// updateDisks proposes the change of a worker's disks that is due, if any.
func (ms *Membership) updateDisks(ctx *runtime.Context, node string, row *messages.WorkerRow) {
	w := ms.disks[node]
	key := "disks " + node
	// The row must include this actor's previous change, or that would be proposed again.
	if w == nil || row == nil || !ms.catalogIsCurrent() || ms.answeredLookup <= w.outdated ||
		ms.awaitsOutcome(key, ctx.Now()) {
		return
	}
	change := w.Changes(health.DiskInput{
		Node: node, Row: row, Volumes: ms.volumesByDisk, Report: w.report, At: w.at,
		Grace: health.DiskGrace(ms.cfg.HeartbeatInterval),
	})
	if change == nil {
		return
	}
	ms.proposedAt[key] = ctx.Now()
	cmd := &messages.Command{Kind: &messages.Command_ChangeDisks{ChangeDisks: change}}
	ms.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(ms.proposedAt, key)
		w.outdated = ms.lastLookup
		if !propose.TookEffect(ctx, "change a worker's disks", o) {
			return
		}
		for _, d := range change.Disks {
			ctx.Log().Info("a disk has changed", "disk", d.Id, "path", d.Path, "state", d.State.String(),
				"cause", d.Cause)
			if d.State != messages.DiskState_DISK_HEALTHY { // it may have had the only copy of a checkpoint
				ctx.Send(ctx.Runtime().Local(messages.ArchivePath), &messages.DisksChanged{})
			}
		}
	})
}

// watchLosses tells the archive when the lost or damaged content of its tier changes, as after a disk has returned with
// old content. It does the same when that tier wants fewer copies, which may leave a checkpoint with one.
func (ms *Membership) watchLosses(ctx *runtime.Context, totals *messages.VolumeTotals) {
	copies := tier.Wanted(ms.cluster.GetTiers(), model.TierCritical, int(ms.cluster.GetReplicationFactor()))
	var bytes int64
	for _, c := range totals.GetClasses() {
		if model.Tier(c.Tier) == model.TierCritical &&
			(c.Content == messages.ContentState_CONTENT_LOST || c.Content == messages.ContentState_CONTENT_DAMAGED) {
			// The sum only serves to notice a change. The 1 makes a class count even if it has no live bytes.
			bytes += 1 + c.LiveBytes // a retiring volume adds no bytes
		}
	}
	if bytes != ms.lostBytes || copies < ms.criticalCopies {
		ctx.Send(ctx.Runtime().Local(messages.ArchivePath), &messages.DisksChanged{})
	}
	ms.lostBytes = bytes
	ms.criticalCopies = copies
}

// describeDisks returns the content disks of a worker, without removed ones, and their total capacity.
func (ms *Membership) describeDisks(
	node string, row *messages.WorkerRow,
) (disks []*messages.DiskInfo, sum *messages.CapacityReport) {
	var report *messages.WorkerReport
	if w := ms.disks[node]; w != nil {
		report = w.report
	}
	var attached []*messages.CapacityReport
	for _, d := range row.ContentDisks(node) {
		if d.State == messages.DiskState_DISK_REMOVED {
			continue
		}
		r := health.ReportOf(report, d.Id)
		if d.Path == "" { // the log need not have the path of a data directory
			d = proto.CloneOf(d)
			d.Path = r.GetPath()
		}
		disks = append(disks, &messages.DiskInfo{
			Row: d, Capacity: r, Slow: slices.Contains(ms.slowDisks, d.Id), VolumeCount: ms.volumesByDisk[d.Id],
		})
		if r != nil && !r.Missing {
			attached = append(attached, r)
		}
	}
	return disks, sumOf(report.GetDataDir(), attached)
}

// sumOf returns the report of a data directory with the sizes and the mean load of disks. A shared file system counts
// once. The result is nil if dataDir is.
func sumOf(dataDir *messages.CapacityReport, disks []*messages.CapacityReport) *messages.CapacityReport {
	if dataDir == nil || (len(disks) == 1 && disks[0] == dataDir) {
		return dataDir
	}
	sum := proto.CloneOf(dataDir)
	sum.TotalBytes = 0
	sum.UsedBytes = 0
	sum.FreeBytes = 0
	sum.WritableBytes = 0
	sum.Volumes = 0
	sum.DamagedVolumes = 0
	sum.IoLoad = 0
	sum.IoLoadKnown = false
	sum.AcceptsWrites = false
	sum.MetadataOnly = false
	sum.FileSystem = ""
	shares := make([]capacity.Disk, len(disks))
	for i, r := range disks {
		shares[i] = capacity.Disk{
			FileSystem: r.FileSystem, Total: r.TotalBytes, Free: r.WritableBytes,
			FileSystemTotal: r.FileSystemTotalBytes, FileSystemFree: r.FileSystemWritableBytes,
		}
	}
	for i, part := range capacity.Parts(shares) {
		r := disks[i]
		sum.TotalBytes += part.Total
		sum.WritableBytes += part.Free
		// A disk contributes the same share of its free bytes as of its size.
		sum.FreeBytes += uint64(float64(r.FreeBytes) * (float64(part.Total) / float64(max(1, r.TotalBytes))))
		sum.UsedBytes += r.UsedBytes
		sum.Volumes += r.Volumes
		sum.DamagedVolumes += r.DamagedVolumes
		sum.IoLoad += r.IoLoad / float64(len(disks))
		sum.IoLoadKnown = sum.IoLoadKnown || r.IoLoadKnown
		sum.AcceptsWrites = sum.AcceptsWrites || r.AcceptsWrites
		sum.OldestCheckSeconds = max(sum.OldestCheckSeconds, r.OldestCheckSeconds)
	}
	return sum
}

// onCheckAdoption tells a worker whether it may adopt a disk.
func (ms *Membership) onCheckAdoption(ctx *runtime.Context, m *messages.CheckAdoption) {
	if ms.cluster == nil {
		return // the worker asks again
	}
	err := disks.CheckAdoption(ms.cluster, ms.row(messages.NodeOf(m.Disk)), m.Disk, m.Requested)
	ctx.Reply(&messages.CheckAdoptionReply{
		Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err), Disk: m.Disk,
	})
}
