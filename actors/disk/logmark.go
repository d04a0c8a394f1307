package disk

import "tiercel/actors/runtime"

// logMarkCopy keeps the log mark of a single node on this disk, too. If the data directory is rolled back, it takes
// its own mark with it. The node would then start, and trim the acknowledged records that its log no longer knows.
type logMarkCopy struct {
	index   uint64 // that was written last
	writing bool
}

type logMarkCopied struct{ index uint64 }

// copyLogMark is called in each round. A failure is ignored, because an older mark is safe and probes find bad disks.
func (d *Disk) copyLogMark(ctx *runtime.Context) {
	if d.cfg.LogMark == nil || d.logMark.writing || d.health.failing() != "" {
		return
	}
	mark, fsys := d.cfg.LogMark(), d.cfg.FS
	if mark.Index == d.logMark.index {
		return
	}
	d.logMark.writing = true
	ctx.OffloadTo(d.cfg.Device, func() any {
		_ = mark.CopyTo(fsys)
		return &logMarkCopied{mark.Index}
	})
}

func (d *Disk) onLogMarkCopied(m *logMarkCopied) { d.logMark = logMarkCopy{index: m.index} }
