package disk

import (
	"errors"
	"io/fs"
	"time"

	"tiercel/actors/runtime"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

const (
	// probeEvery is the time between two probes, unless heartbeats are more frequent. It matches the
	// measurements of an idle disk, so that one write serves both.
	probeEvery = (idleReports + 1) * time.Second
	// probeAgain is that time after an error. Frequent probes also reveal a disk that fails only some calls.
	probeAgain = 250 * time.Millisecond
)

// probes tests a disk whatever its load. A probe reads one block past the page cache. Then it syncs a small file,
// unless a volume has just synced. At most one read and one write are pending.
type probes struct {
	number           uint64
	reading, writing bool
	readAt           time.Time // when the newest read began
	timed            bool      // syncs needs a measurement
	scheduled        bool      // a probeDue timer is set
}

type probeDue struct{}

type readProbed struct{ err error }

type writeProbed struct {
	began        time.Time
	bytes        int64 // vfs.Progress.Bytes when it began
	timed        bool
	readErr, err error
}

// probeIfDue is called in each round. The writes of the log already test a data directory without volumes, so that is
// probed only to measure its syncs, or while it is failing.
func (d *Disk) probeIfDue(ctx *runtime.Context) {
	// Half a round is subtracted, so that jitter does not postpone the probe by a whole round.
	due := ctx.Now().Sub(d.probes.readAt) > min(probeEvery, d.cfg.HeartbeatInterval)-d.cfg.ReportEvery/2
	if d.probes.timed || (due && (!d.cfg.MetadataOnly || d.health.failing() != "")) {
		d.probeRead(ctx)
	}
}

func (d *Disk) probeSoon(ctx *runtime.Context) {
	if !d.probes.scheduled {
		d.probes.scheduled = true
		ctx.After(probeAgain, probeDue{})
	}
}

func (d *Disk) onProbeDue(ctx *runtime.Context) {
	d.probes.scheduled = false
	d.probeRead(ctx)
}

// probeRead starts a probe. It waits for a pending test write until that hangs, because a read counts as progress.
func (d *Disk) probeRead(ctx *runtime.Context) {
	p := &d.probes
	if p.reading || (p.writing && d.health.hung == "") || d.health.missing != "" {
		return
	}
	p.number++
	p.reading = true
	p.readAt = ctx.Now()
	read := d.testRead()
	ctx.OffloadTo(d.cfg.Device, func() any { return &readProbed{read()} })
}

// testRead returns a blocking function that fails if the disk cannot read.
func (d *Disk) testRead() func() error {
	volumes := d.cfg.Volumes
	// The identity file exists on every disk, even on one without volumes.
	first := datadir.IdentityFile(d.isDataDir())
	return func() error { return probeFailure(volumes.ProbeRead(first)) }
}

// probeFailure returns err if it is the fault of the disk. A full disk works, as does one whose process lacks memory.
func probeFailure(err error) error {
	if vfs.IsDiskFailure(err) || errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}

func (d *Disk) onReadProbed(ctx *runtime.Context, m *readProbed) {
	p := &d.probes
	h := &d.health
	p.reading = false
	if m.err == nil {
		h.flaky = h.flaky || h.unreadable()
		h.failedReads = 0
	} else {
		h.failedReads++
	}
	d.reportHealth(ctx)
	// The write follows the read. A disk in doubt gets the full write test, which is not timed. On a healthy one, a
	// recent sync of a volume replaces the write, unless a measurement is needed.
	thorough := m.err != nil || h.inDoubt || h.failing() != "" || h.suspect(ctx.Now())
	if synced := d.syncs.byVolume.Swap(false); p.writing || (synced && !thorough && !p.timed) {
		return
	}
	fsys := d.cfg.FS
	write := datadir.ProbeSync
	done := &writeProbed{began: ctx.Now(), timed: p.timed && !thorough, readErr: m.err}
	if thorough {
		write = datadir.ProbeDisk
	}
	if done.timed {
		done.bytes = d.cfg.Device.Progress().Bytes
	}
	p.writing = true
	p.timed = false
	d.inRound(ctx, func() any {
		done.err = write(fsys)
		return done
	})
}

func (d *Disk) onWriteProbed(ctx *runtime.Context, m *writeProbed) {
	d.probes.writing = false
	if m.timed && m.err == nil {
		d.syncs.add(ctx.Now().Sub(m.began), d.cfg.Device.Progress().Bytes-m.bytes)
	}
	failure := m.readErr
	if failure == nil {
		failure = probeFailure(m.err)
	}
	d.noteProbe(ctx, failure)
}

// logMarkCopy keeps the marks of the node's log on this disk. If the data directory is rolled back, it takes its own
// mark with it. The node would then start, and discard the acknowledged records that its log no longer knows.
type logMarkCopy struct {
	written logMarkCopied
	writing bool
}

type logMarkCopied struct {
	log    datadir.LogMark
	commit datadir.CommitMark
}

// copyLogMark is called in each round. A failure is ignored, because an older mark is safe and probes find bad disks.
func (d *Disk) copyLogMark(ctx *runtime.Context) {
	if d.cfg.Marks == nil || d.logMark.writing || d.health.failing() != "" {
		return
	}
	var next logMarkCopied
	next.log, next.commit = d.cfg.Marks()
	fsys := d.cfg.FS
	newLog := next.log.Index != d.logMark.written.log.Index
	newCommit := next.commit.Index != d.logMark.written.commit.Index
	if !newLog && !newCommit {
		return
	}
	d.logMark.writing = true
	ctx.OffloadTo(d.cfg.Device, func() any {
		if newLog {
			_ = next.log.CopyTo(fsys)
		}
		if newCommit {
			_ = next.commit.CopyTo(fsys)
		}
		return &next
	})
}

func (d *Disk) onLogMarkCopied(m *logMarkCopied) { d.logMark = logMarkCopy{written: *m} }
