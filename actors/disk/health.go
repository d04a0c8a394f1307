package disk

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"tiercel/actors/runtime"
	"tiercel/store/vfs"
)

// A disk is failing when the errors of one kind reach their limit within failingWithin. It accepts new content again
// when it passes a probe failingRest after its last error. That time doubles with each relapse.
const (
	failingWithin = time.Minute
	failingRest   = 10 * time.Second
	maxRelapses   = 8
	relapseWithin = 24 * time.Hour
	// unreadableAfter is the number of consecutive failed test reads after which a failing disk is unreadable.
	// A disk that has become readable again needs more, so that intermittent errors do not make that state flap.
	unreadableAfter, unreadableAgainAfter = 3, 30
)

type errorKind int

const (
	volumeErrors errorKind = iota
	probeErrors
	badBlocks // checks found unreadable bytes. A few of these damage only their copies
	errorKinds
)

var errorLimits = [errorKinds]struct {
	count int
	what  string
}{
	volumeErrors: {3, "volumes had disk errors"},
	probeErrors:  {3, "probes failed"},
	badBlocks:    {10, "volumes had read errors"},
}

// diskHealth tracks the faults of a disk. A failing disk gets no new content, and the master replaces its copies.
type diskHealth struct {
	missing, broken, hung string // causes of failing; missing is permanent

	errors      [errorKinds]map[uint64]time.Time // the latest of each volume or probe
	lastError   time.Time
	inDoubt     bool      // no probe has passed since lastError
	failedReads int       // consecutive test reads
	flaky       bool      // it was unreadable during this failure, and has read since
	relapses    int       // how often it has failed again within relapseWithin
	failedAt    time.Time // when errors last made it fail
}

// failing returns why the disk is failing, or "" if it is healthy.
func (h *diskHealth) failing() string { return cmp.Or(h.missing, h.broken, h.hung) }

func (h *diskHealth) unreadable() bool {
	limit := unreadableAfter
	if h.flaky {
		limit = unreadableAgainAfter
	}
	return h.missing != "" || (h.failing() != "" && h.failedReads >= limit)
}

// count records an error, and reports whether it makes the disk fail. Errors with the same key count once.
func (h *diskHealth) count(now time.Time, kind errorKind, key uint64, cause string) bool {
	h.lastError = now
	h.inDoubt = true
	if h.broken != "" {
		return false
	}
	if h.errors[kind] == nil {
		h.errors[kind] = make(map[uint64]time.Time)
	}
	recent := h.errors[kind]
	limit := errorLimits[kind]
	maps.DeleteFunc(recent, func(_ uint64, at time.Time) bool { return now.Sub(at) > failingWithin })
	recent[key] = now
	if len(recent) < limit.count {
		return false
	}
	// The disk fails now. A first failure, or the first after relapseWithin, is no relapse.
	h.relapses = min(h.relapses+1, maxRelapses)
	if now.Sub(h.failedAt) > relapseWithin {
		h.relapses = 0
	}
	h.broken = fmt.Sprintf("%d %s within %v, the last: %s", limit.count, limit.what, failingWithin, cause)
	h.failedAt = now
	clear(h.errors[:])
	return true
}

// noteDisk counts the error of an operation on a volume, if it is a failure of the disk.
func (d *Disk) noteDisk(ctx *runtime.Context, volume uint64, err error) {
	if vfs.IsDiskFailure(err) {
		d.noteError(ctx, volumeErrors, volume, err.Error())
	}
}

func (d *Disk) noteError(ctx *runtime.Context, kind errorKind, key uint64, cause string) {
	if d.health.count(ctx.Now(), kind, key, cause) {
		ctx.Log().Error("the disk is failing; it accepts no new data", "path", d.cfg.Path, "cause", d.health.broken)
	}
	// Further probes soon show whether this error was an isolated one.
	if d.health.broken == "" {
		d.probeSoon(ctx)
	}
	d.reportHealth(ctx)
}

// noteProbe handles the end of a probe that has both read and written. err is nil if it passed.
func (d *Disk) noteProbe(ctx *runtime.Context, err error) {
	h := &d.health
	now := ctx.Now()
	if err != nil {
		d.noteError(ctx, probeErrors, d.probes.number, err.Error())
		return
	}
	failed := h.failing() != ""
	h.inDoubt = false
	if now.Sub(d.atWork.oldest(now)) <= d.hangTimeout(ctx) { // otherwise one operation is still stuck
		h.hung = ""
	}
	if now.Sub(h.lastError) >= failingRest<<h.relapses {
		h.broken = ""
	}
	if failed && h.failing() == "" {
		ctx.Log().Info("the disk takes new content again", "path", d.cfg.Path, "cause", "it has answered a probe")
		h.flaky = false
		d.readCapacity(ctx, true)
		// While the disk was failing, only the data directory has stored the epoch. Store it on the disk, too.
		if d.lastRaise != nil && d.lastRaise.onNode {
			d.raise(ctx, d.epoch)
		}
	}
	if h.suspect(now) {
		d.probeSoon(ctx)
	}
}

// suspect reports whether the disk had an error so recently that it is probed more often.
func (h *diskHealth) suspect(now time.Time) bool { return now.Sub(h.lastError) < failingRest/2 }
