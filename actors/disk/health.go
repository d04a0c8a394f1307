package disk

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/warning"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// A disk is failing when failingVolumes volumes or failingProbes idle probes have had disk errors within
// failingWithin. It is probed failingRest after the last error, and accepts new content again unless that fails, too.
// The first rest is too short for a repair to start. It doubles with each relapse.
const (
	failingVolumes = 3
	failingProbes  = 3
	failingWithin  = time.Minute
	failingRest    = 10 * time.Second
	maxRelapses    = 8
	relapseWithin  = 24 * time.Hour
)

// diskHealth tracks disk errors. A failing disk gets no new content, and the master replaces its copies.
type diskHealth struct {
	failures map[uint64]time.Time // time of each volume's latest error
	probes   []time.Time          // of the recent idle probes that failed
	failing  string               // why the disk is failing; empty if it is healthy
	since    time.Time            // of the newest failure or probe
	probing  bool
	relapses int       // how often it has failed again within relapseWithin
	failedAt time.Time // when errors last made it fail
}

// noteDisk counts a failure of the disk, if err is one.
func (d *Disk) noteDisk(ctx *runtime.Context, volume uint64, err error) {
	if err != nil && vfs.IsDiskFailure(err) {
		d.diskFailed(ctx, volume, err.Error())
	}
}

func (d *Disk) diskFailed(ctx *runtime.Context, volume uint64, cause string) {
	h, now := &d.health, ctx.Now()
	maps.DeleteFunc(h.failures, func(_ uint64, at time.Time) bool { return now.Sub(at) > failingWithin })
	if h.failures == nil {
		h.failures = make(map[uint64]time.Time)
	}
	h.failures[volume] = now
	h.since = now
	if len(h.failures) >= failingVolumes && h.failing == "" {
		h.fail(ctx, fmt.Sprintf("%d volumes had disk errors within %v, the last: %s", len(h.failures),
			failingWithin, cause))
	}
}

// noteSyncProbe counts the failure of an idle probe, if err is a disk error.
func (d *Disk) noteSyncProbe(ctx *runtime.Context, err error) {
	if !vfs.IsDiskFailure(err) {
		return
	}
	h, now := &d.health, ctx.Now()
	h.probes = slices.DeleteFunc(h.probes, func(at time.Time) bool { return now.Sub(at) > failingWithin })
	h.probes, h.since = append(h.probes, now), now
	if len(h.probes) >= failingProbes && h.failing == "" {
		h.fail(ctx, fmt.Sprintf("%d test writes failed within %v, the last: %v", len(h.probes), failingWithin, err))
	}
}

// fail marks the disk as failing because of errors.
func (d *diskHealth) fail(ctx *runtime.Context, cause string) {
	d.relapses = min(d.relapses+1, maxRelapses)
	if ctx.Now().Sub(d.failedAt) > relapseWithin {
		d.relapses = 0
	}
	d.failing, d.failedAt = cause, ctx.Now()
	ctx.Log().Error("the disk is failing; it accepts no new data", "cause", cause)
}

// probeDue reports whether it is time to probe a failing disk.
func (d *diskHealth) probeDue(now time.Time) bool {
	return d.failing != "" && !d.probing && now.Sub(d.since) >= failingRest<<d.relapses
}

func (d *Disk) onProbed(ctx *runtime.Context, err error) {
	d.health.probing = false
	if err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) { // a full disk works
		d.health.since = ctx.Now()
		return
	}
	ctx.Log().Info("the disk takes new content again", "cause", "it has answered a probe")
	d.health = diskHealth{relapses: d.health.relapses, failedAt: d.health.failedAt}
}

// filesPerCheck is how many copies each capacity reading checks for deleted files.
const filesPerCheck = 1000

// restoreFiles restores volume files that were deleted while the node was running. A copy that cannot be restored is
// marked as damaged, and the master rebuilds it from another copy.
func (d *Disk) restoreFiles(ctx *runtime.Context, missing []model.VolumeID) {
	volumes, log := d.cfg.Volumes, ctx.Log()
	for _, id := range missing {
		ctx.OffloadTo(d.cfg.Device, func() any {
			restored, err := volumes.RestoreFiles(id)
			switch {
			case err != nil:
				log.Error("a file of a volume was deleted or cut while this node used it, and its content is gone here",
					"volume", id, "error", err)
			case restored:
				log.Warn("restored a volume file that was deleted while in use", "volume", id)
			}
			return nil
		})
	}
}

type reportDue struct{}

type capacityRead struct {
	total, free, used int64
	ballast           int64
	catalog           datadir.CatalogUse
	err               error
	disk              diskCounter
	probed            bool
	probeErr          error
	missing           []model.VolumeID // copies whose files were deleted from outside
	gone              error            // set if the directory of all volumes is missing
	extra             bool             // between two regular reports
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
	fs, volumes, busy, probe := d.cfg.FS, d.cfg.Volumes, d.cfg.DiskBusy, d.health.probeDue(ctx.Now())
	d.health.probing, d.copiedBytes = d.health.probing || probe, 0
	keepBallast, ballast := d.cfg.KeepBallast, placement.Reserve{BaseBytes: d.cfg.ReserveBytes}.WantedBallast()
	d.atDisk(ctx, func() any {
		r := &capacityRead{probed: probe, disk: readDisk(busy), extra: extra}
		if ballast > 0 && keepBallast != nil {
			r.ballast, r.catalog = keepBallast(int64(ballast)), datadir.MeasureCatalog(fs)
		}
		r.total, r.free, r.err = fs.Usage()
		r.used = volumes.Bytes()
		if probe {
			r.probeErr = datadir.ProbeDisk(fs)
		}
		r.missing, r.gone = volumes.MissingFiles(filesPerCheck)
		if err := fs.Attached(); errors.Is(err, vfs.ErrDetached) {
			r.missing, r.gone = nil, err
		}
		return r
	})
}

func (d *Disk) onCapacityRead(ctx *runtime.Context, m *capacityRead) {
	if !m.extra {
		ctx.After(d.cfg.ReportEvery, reportDue{})
	}
	if m.probed {
		d.onProbed(ctx, m.probeErr)
	}
	if m.err != nil {
		ctx.Log().Error("the disk's capacity cannot be read; no new content is taken until it can", "error", m.err)
	}
	if m.gone != nil && d.isDataDir() {
		ctx.Runtime().Halt(m.gone)
		return
	}
	d.restoreFiles(ctx, m.missing)
	d.load.measure(ctx.Now(), m.disk)
	states := d.cfg.Volumes.States()
	d.reserve.update(d.cfg.ReserveBytes, m.catalog, m.ballast)
	d.capacity = d.capacityReport(ctx, m, states)
	if !m.extra {
		if d.isDataDir() {
			d.reserve.trim(ctx, d.capacity)
		}
		sync, probe := d.syncs.report()
		d.syncMicros = uint64(sync.Microseconds())
		if probe {
			d.probeSync(ctx)
		}
	}
	d.capacity.SyncMicros, d.capacity.SyncPageNanos = d.syncMicros, uint64(d.syncs.pageTime())
	in, out := ctx.Runtime().Traffic()
	d.capacity.InboundBytesPerSecond = d.inbound.measure(ctx.Now(), in)
	d.capacity.OutboundBytesPerSecond = d.outbound.measure(ctx.Now(), out)
	d.reportCapacity(ctx, m.extra)
	d.announceDamage(ctx, states)
	d.checkSuspects(ctx)
	d.planScrub(ctx, states)
	d.continueScrub(ctx)
}

func (d *Disk) capacityReport(ctx *runtime.Context, m *capacityRead, states []volume.State) *messages.CapacityReport {
	total, free := uint64(max(m.total, 0)), uint64(max(m.free, 0))
	wholeTotal, wholeFree, share := total, free, d.settings.GetReadOnlyUsedShare()
	wholeWritable := writableBytes(total, free, d.reserve.OfFileSystem(), share)
	writable := wholeWritable
	if cap := d.cfg.CapacityBytes; cap != 0 && cap < total {
		total = cap
		free = min(free, cap-min(cap, uint64(m.used)))
		writable = min(writableBytes(total, free, d.reserve.OfCapacity(), share),
			writableBytes(wholeTotal, wholeFree, d.reserve.OfFileSystem(), 0))
	}
	failing := d.health.failing
	if m.err != nil {
		failing = "the disk's capacity cannot be read: " + m.err.Error()
	}
	if m.gone != nil {
		failing = m.gone.Error()
	}
	if failing != "" || d.cfg.MetadataOnly {
		writable = 0
	}
	damaged := uint64(0)
	for i := range states {
		if states[i].Damage != "" {
			damaged++
		}
	}
	report := &messages.CapacityReport{
		Disk: d.cfg.ID, TotalBytes: total, FreeBytes: free, UsedBytes: uint64(m.used),
		DiskType: d.cfg.DiskType, AcceptsWrites: writable > 0, WritableBytes: writable, Volumes: uint64(len(states)),
		IoLoad: d.load.whole, IoLoadKnown: true, Failing: failing, DamagedVolumes: damaged,
		FileSystem: d.cfg.FileSystem, FileSystemTotalBytes: wholeTotal, FileSystemWritableBytes: wholeWritable,
		Path: d.cfg.Path, MetadataOnly: d.cfg.MetadataOnly, Attachment: d.cfg.Attachment, Missing: m.gone != nil,
	}
	if m.err == nil && d.isDataDir() {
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
