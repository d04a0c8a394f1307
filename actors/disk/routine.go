package disk

import (
	"math"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/store/volume"
)

// saveCursorEvery is the longest time between two saves of a moving cursor. Saves are more frequent after a start, so
// that a process that keeps restarting still advances.
const saveCursorEvery = time.Minute

// routine is the state of the automatic scrub. A pass checks the copies in the order of their ids, up to the one that
// was the newest when it began (Last, which is 0 between two passes). Between two passes it checks the copies of new
// volumes.
type routine struct {
	volume.ScrubCursor
	at                time.Time // to which the ages refer; zero until the cursor is loaded
	loadedAt, savedAt time.Time
	started           bool // the settings are known, and the ages include the downtime
	dirty, saving     bool
	leastRate         uint64 // bytes per second that the period requires
}

type cursorSaved struct{}

func (d *Disk) scrubTiming() pace.Scrub {
	period := time.Duration(min(d.settings.GetScrubPeriodSeconds(), math.MaxInt32)) * time.Second
	return pace.Scrub{Period: period, PassAge: d.routine.PassAge, OldestAge: d.routine.OldestAge}
}

func (r *routine) age(by time.Duration) {
	r.PassAge += by
	r.OldestAge += by
}

// planRoutine is called in each round. It begins a pass when one is due, sets its rate, and saves the cursor.
func (d *Disk) planRoutine(ctx *runtime.Context) {
	r := &d.routine
	now := ctx.Now()
	copies := d.cfg.Volumes.Summary()
	// The period and the rate of the scrub are not known yet.
	if d.settings == nil {
		return
	}
	// A disk without copies has nothing unchecked, so its ages stay at zero.
	if len(copies.States) == 0 {
		r.ScrubCursor = volume.ScrubCursor{}
		r.at = now
		return
	}
	r.age(now.Sub(r.at))
	// Once after a start, the ages grow by the time since an earlier process saved the cursor.
	if !r.started && r.SavedUnixMs != 0 {
		r.age(d.scrubTiming().Downtime(time.UnixMilli(r.SavedUnixMs), ctx.WallClock()))
	}
	// A start begins a pass, too: the disk may have been changed while the node was down.
	if r.Last == 0 && (!r.started || d.scrubTiming().NextPassDue()) {
		r.ScrubCursor = volume.ScrubCursor{Last: copies.States[len(copies.States)-1].ID, OldestAge: r.OldestAge}
		r.dirty = true
	}
	r.at = now
	r.started = true
	r.leastRate = 0
	if r.Last != 0 && d.runsRoutine() {
		var left uint64
		for rest := copies.From(r.Volume); len(rest) > 0 && rest[0].ID <= r.Last; rest = rest[1:] {
			left += rest[0].Watermark
		}
		r.leastRate = d.scrubTiming().LeastRate(left-min(left, r.Offset), copies.Bytes)
	}
	d.saveCursor(ctx)
}

func (d *Disk) saveCursor(ctx *runtime.Context) {
	r := &d.routine
	now := ctx.Now()
	pause := min(saveCursorEvery, now.Sub(r.loadedAt)/4)
	if !r.dirty || r.saving || now.Sub(r.savedAt) < pause || d.health.failing() != "" {
		return
	}
	r.dirty = false
	r.saving = true
	r.savedAt = now
	r.SavedUnixMs = ctx.WallClock().UnixMilli()
	volumes := d.cfg.Volumes
	cursor := r.ScrubCursor
	ctx.OffloadTo(d.cfg.Device, func() any {
		_ = volumes.SaveCursor(cursor) // with an older cursor, a restart only repeats some checks
		return cursorSaved{}
	})
}

// runsRoutine is false during an outage of the disk, in which a pass would skip one copy after another.
func (d *Disk) runsRoutine() bool {
	return d.routine.started && d.settings.GetScrubBytesPerSecond() > 0 && d.health.failing() == "" && !d.health.inDoubt
}

// next moves the cursor to the next copy that can be checked, and reports whether there is one.
func (r *routine) next(copies *volume.Summary) bool {
	rest := copies.From(r.Volume)
	for len(rest) > 0 && !scrubbed(&rest[0]) {
		rest = rest[1:]
	}
	// The pass has ended. If it has skipped nothing, no copy was last checked before it began.
	if r.Last != 0 && (len(rest) == 0 || rest[0].ID > r.Last) {
		r.Last = 0
		r.dirty = true
		if !r.Skipped {
			r.OldestAge = min(r.OldestAge, r.PassAge)
		}
	}
	if len(rest) > 0 && rest[0].ID != r.Volume {
		r.Volume = rest[0].ID
		r.Offset = 0
	}
	return len(rest) > 0
}

// follows reports whether c is the check at the cursor. It is not if a new pass has begun meanwhile.
func (r *routine) follows(c *check) bool {
	return c.by == bySelf && r.Volume == model.VolumeID(c.volume)
}
