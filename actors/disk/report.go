package disk

import (
	"fmt"
	"path"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/warning"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/volume"
)

// Each round checks the files of enough copies to cover all in two heartbeats, within these limits.
const leastFileChecks, mostFileChecks = 16, 1000

// rounds is the state of the periodic measurement of the disk.
type rounds struct {
	reading     bool            // a measurement is pending
	again       bool            // an extra one follows it
	regular     bool            // the regular round waits for it
	copies      *volume.Summary // at the last full measurement
	brief       int             // measurements since then
	restoring   bool
	quarantine  quarantine
	total, free uint64 // of the file system, at the last successful measurement
}

type reportDue struct{}

type filesRestored struct{}

type capacityRead struct {
	total, free int64
	ballast     int64
	quarantined *int64 // bytes; nil if they were not measured
	catalog     datadir.CatalogUse
	err         error
	disk        diskCounter
	cursor      volume.ScrubCursor // only the first measurement loads it
	missing     []model.VolumeID   // copies whose files were deleted from outside
	gone        error              // set if the directory of all volumes is missing
	extra       bool               // between two regular reports
	brief       bool               // of an idle disk: without its load and the files of its copies
}

// onRoundDue starts a measurement. If the previous one still waits for the disk, it reports without it.
func (d *Disk) onRoundDue(ctx *runtime.Context) {
	ctx.After(d.cfg.Budget.untilRound(ctx.Now(), d.cfg.ReportEvery), reportDue{})
	if d.hasPendingWork() {
		d.watchDisk(ctx)
	}
	// regular is still set if the measurement of the previous round has not returned.
	if d.rounds.regular && d.capacity != nil {
		d.reportCapacity(ctx, false)
		d.probeIfDue(ctx)
	}
	d.copyLogMark(ctx)
	d.rounds.regular = true
	d.readCapacity(ctx, false)
}

// idleLoad is the load below which a disk whose copies do not change is idle.
const idleLoad = 0.05

// planFileChecks returns how many copies the next measurement checks. It returns 0 for a brief measurement: an idle
// disk gets a full one only as often as a probe.
func (d *Disk) planFileChecks() int {
	r := &d.rounds
	cfg := &d.cfg
	copies := d.cfg.Volumes.Summary()
	r.brief++
	// The store returns the same Summary until a copy changes.
	idle := copies == r.copies && d.load.whole < idleLoad
	if idle && r.brief < int(min(probeEvery, cfg.HeartbeatInterval)/cfg.ReportEvery) {
		return 0
	}
	// The share of the copies that is due for the rounds since the last full measurement.
	checks := 1 + r.brief*len(copies.States)/int(2*cfg.HeartbeatInterval/cfg.ReportEvery)
	r.copies = copies
	r.brief = 0
	return min(max(checks, leastFileChecks), mostFileChecks)
}

// noteCopied reports the disk early if jobs have taken much of its room. The master stops counting a copy when it is
// finished, and would plan further ones into the same space.
func (d *Disk) noteCopied(ctx *runtime.Context, bytes uint64) {
	d.copiedBytes += bytes
	if d.copiedBytes > d.capacity.GetWritableBytes()/4 {
		d.readCapacity(ctx, true)
	}
}

// readCapacity reads the disk's state, which is then reported. An extra reading does not
// change when the next regular one is due.
func (d *Disk) readCapacity(ctx *runtime.Context, extra bool) {
	if d.rounds.reading {
		d.rounds.again = d.rounds.again || extra
		return
	}
	d.rounds.reading = true
	d.rounds.again = false
	d.copiedBytes = 0
	cfg := &d.cfg
	dataDir := d.isDataDir()
	first := d.routine.at.IsZero()
	checks := d.planFileChecks()
	withQuarantine := d.quarantineDue(ctx.Now())
	d.inRound(ctx, func() any {
		r := &capacityRead{extra: extra, brief: checks == 0}
		if !r.brief {
			r.disk = readDisk(cfg.DiskBusy)
		}
		// The ballast is a file that holds a part of the reserve, and shrinks when the disk is nearly full, so that the
		// log can still be written. Only a data directory with a reserve has one.
		if ballast := (placement.Reserve{BaseBytes: cfg.ReserveBytes}).WantedBallast(); dataDir && ballast > 0 {
			r.ballast = cfg.KeepBallast(int64(ballast))
			r.catalog = datadir.MeasureCatalog(cfg.FS)
		}
		if first {
			r.cursor = cfg.Volumes.LoadCursor()
		}
		if withQuarantine {
			r.quarantined = new(datadir.MeasureQuarantine(cfg.FS))
		}
		r.total, r.free, r.err = cfg.FS.Usage()
		r.missing, r.gone = cfg.Volumes.MissingFiles(checks)
		return r
	})
}

func (d *Disk) onCapacityRead(ctx *runtime.Context, m *capacityRead) {
	regular := d.rounds.regular
	d.rounds.reading = false
	d.rounds.regular = false
	switch {
	case m.gone != nil && d.isDataDir():
		ctx.Runtime().Halt(fmt.Errorf("%w; put the data directory back, then start this node again", m.gone))
		return
	case m.gone != nil:
		d.health.missing = m.gone.Error()
	case m.err != nil:
		// Errors with the same key count once, so a random key makes each of these count.
		d.noteError(ctx, probeErrors, ctx.Rand(), "its capacity cannot be read: "+m.err.Error())
	default:
		d.rounds.total = uint64(max(m.total, 0))
		d.rounds.free = uint64(max(m.free, 0))
	}
	if d.routine.at.IsZero() {
		d.routine = routine{ScrubCursor: m.cursor, at: ctx.Now(), loadedAt: ctx.Now()}
	}
	if m.quarantined != nil {
		d.rounds.quarantine.bytes = *m.quarantined
	}
	d.restoreFiles(ctx, m.missing)
	if !m.brief {
		d.load.measure(ctx.Now(), m.disk)
	}
	// The reserve grows with the catalog, whose snapshots need room, and excludes what the ballast already holds.
	d.reserve.update(d.cfg.ReserveBytes, m.catalog, m.ballast)
	if regular {
		sync, probe := d.syncs.report()
		d.syncMicros = uint64(sync.Microseconds())
		d.probes.timed = probe
		d.probeIfDue(ctx)
	}
	d.planRoutine(ctx)
	if m.err == nil || d.capacity != nil { // without any size, a healthy disk would look full
		d.reportCapacity(ctx, m.extra)
	}
	if regular && d.capacity != nil {
		d.trimMetadata(ctx)
	}
	d.announceDamage(ctx, d.cfg.Volumes.Summary().Damaged)
	d.checkSuspects(ctx)
	d.continueScrub(ctx)
	if d.rounds.again {
		d.readCapacity(ctx, true)
	}
}

// restoreFiles restores volume files that were deleted while the node was running. A copy that cannot be restored is
// marked as damaged, and the master rebuilds it from another copy.
func (d *Disk) restoreFiles(ctx *runtime.Context, missing []model.VolumeID) {
	if len(missing) == 0 || d.rounds.restoring {
		return
	}
	d.rounds.restoring = true
	volumes := d.cfg.Volumes
	log := ctx.Log()
	ctx.OffloadTo(d.cfg.Device, func() any {
		for _, id := range missing {
			restored, err := volumes.RestoreFiles(id)
			switch {
			case err != nil:
				log.Error("a file of a volume was deleted or cut while this node used it, and its content is gone here",
					"volume", id, "error", err)
			case restored:
				log.Warn("restored a volume file that was deleted while in use", "volume", id)
			}
		}
		return filesRestored{}
	})
}

// reportHealth reports a new fault immediately. A recovery is reported with fresh sizes by the next measurement.
func (d *Disk) reportHealth(ctx *runtime.Context) {
	if d.health.failing() != "" && d.healthChanged() {
		d.reportCapacity(ctx, true)
	}
}

func (d *Disk) healthChanged() bool {
	return d.health.failing() != d.capacity.GetFailing() || d.health.unreadable() != d.capacity.GetUnreadable()
}

func (d *Disk) reportCapacity(ctx *runtime.Context, urgent bool) {
	urgent = urgent || d.healthChanged()
	d.capacity = d.capacityReport(ctx)
	ctx.Send(ctx.Runtime().Local(d.cfg.WorkerPath), &messages.DiskReport{
		Capacity: d.capacity, Urgent: urgent,
		Master: d.master.GetAddress(), EpochGeneration: d.masterEpoch.Generation, EpochTerm: d.masterEpoch.Term,
	})
}

func (d *Disk) capacityReport(ctx *runtime.Context) *messages.CapacityReport {
	total := d.rounds.total
	free := d.rounds.free
	copies := d.cfg.Volumes.Summary()
	wholeTotal := total
	wholeFree := free
	share := d.settings.GetReadOnlyUsedShare()
	wholeWritable := writableBytes(total, free, d.reserve.OfFileSystem(), share)
	writable := wholeWritable
	// With --capacity, the disk is reported as one of that size, of which only its volumes are used. The read-only
	// share applies to that size; of the real file system, only the reserve must stay free.
	if cap := d.cfg.CapacityBytes; cap != 0 && cap < total {
		total = cap
		free = min(free, cap-min(cap, copies.Bytes))
		writable = min(writableBytes(total, free, d.reserve.OfCapacity(), share),
			writableBytes(wholeTotal, wholeFree, d.reserve.OfFileSystem(), 0))
	}
	if d.health.failing() != "" || d.cfg.MetadataOnly {
		writable = 0
	}
	report := &messages.CapacityReport{
		Disk: d.cfg.ID, Path: d.cfg.Path, DiskType: d.cfg.DiskType, Attachment: d.cfg.Attachment,
		MetadataOnly: d.cfg.MetadataOnly, AcceptsWrites: writable > 0, WritableBytes: writable,
		TotalBytes: total, FreeBytes: free, UsedBytes: copies.Bytes,
		Volumes: uint64(len(copies.States)), DamagedVolumes: uint64(len(copies.Damaged)),
		Failing: d.health.failing(), Missing: d.health.missing != "", Unreadable: d.health.unreadable(),
		IoLoad: d.load.whole, IoLoadKnown: true, SyncMicros: d.syncMicros, SyncPageNanos: uint64(d.syncs.pageTime()),
		LatestSyncMicros: uint64(d.syncs.latest().Microseconds()),
		LatestSyncAgeMs:  uint64(d.syncs.idle) * uint64(d.cfg.ReportEvery.Milliseconds()),
		FileSystem:       d.cfg.FileSystem, FileSystemTotalBytes: wholeTotal, FileSystemWritableBytes: wholeWritable,
		OldestCheckSeconds: uint64(d.routine.OldestAge.Seconds()),
	}
	warning.AddTo(report, d.quarantineWarnings(report))
	// The remaining fields describe the node, so only its data directory reports them.
	if !d.isDataDir() {
		return report
	}
	in, out := ctx.Runtime().Traffic()
	report.InboundBytesPerSecond = d.inbound.measure(ctx.Now(), in)
	report.OutboundBytesPerSecond = d.outbound.measure(ctx.Now(), out)
	if wholeTotal > 0 {
		report.MetadataRoom = d.reserve.MetadataRoom(wholeFree, total, free)
	}
	if d.cfg.TokenFile != nil {
		report.TokenFile = d.cfg.TokenFile()
	}
	if d.cfg.Notices != nil {
		warning.AddTo(report, d.cfg.Notices())
	}
	return report
}

// writableBytes returns the space available for new content. It keeps the reserve free, and keeps the used share of the
// disk below readOnlyShare (0 for no such limit).
func writableBytes(total, free, reserve uint64, readOnlyShare float64) uint64 {
	kept := reserve
	if readOnlyShare > 0 && readOnlyShare < 1 {
		kept = max(kept, uint64(float64(total)*(1-readOnlyShare)))
	}
	return free - min(free, kept)
}

// quarantineEvery is the interval at which a disk that is short of space measures its quarantine.
const quarantineEvery = 30 * time.Second

// quarantine is the last measurement of the disk's quarantine/.
type quarantine struct {
	bytes int64
	at    time.Time
}

// quarantineDue reports whether the next round measures the quarantine, and if so, starts the next interval.
func (d *Disk) quarantineDue(now time.Time) bool {
	q := &d.rounds.quarantine
	if d.capacity == nil || !d.isFilling(d.capacity) {
		*q = quarantine{}
		return false
	}
	if now.Sub(q.at) < quarantineEvery {
		return false
	}
	q.at = now
	return true
}

// isFilling reports whether the status warns about the space of this disk.
func (d *Disk) isFilling(r *messages.CapacityReport) bool {
	warn := d.settings.GetWarnUsedShare()
	return r.Failing == "" && ((!r.MetadataOnly && placement.ShortOfSpace(r)) ||
		(warn > 0 && float64(r.FreeBytes) <= (1-warn)*float64(r.TotalBytes)))
}

// quarantineWarnings returns a warning if the disk is filling up, and deleting its quarantine would add at least a
// percent to the free space. A quarantine does not count against --capacity, so it is harmless if that is the limit.
func (d *Disk) quarantineWarnings(r *messages.CapacityReport) []*messages.Warning {
	bytes := uint64(d.rounds.quarantine.bytes)
	// The report has fewer free bytes than the file system (rounds.free) exactly if --capacity is the limit.
	if bytes == 0 || bytes < d.rounds.free/100 || r.FreeBytes < d.rounds.free || !d.isFilling(r) {
		return nil
	}
	return []*messages.Warning{warning.QuarantineSpace.Newf(
		"%s takes %.1f MiB of a disk that is short of space, which can delay drains and repairs; delete its content "+
			"if you miss no file, or move it to another disk",
		path.Join(d.cfg.Path, "quarantine"), float64(bytes)/(1<<20))}
}
