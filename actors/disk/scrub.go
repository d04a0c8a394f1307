package disk

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// Limits of checking.
const (
	maxChecks           = 10_000   // suspect copies in the queue
	checkBytesPerSecond = 64 << 20 // rate for a copy that failed a read's checksum
	maxAnnounced        = 100      // damaged copies reported to the master in one round
)

// scrub verifies copies against their checksums, one at a time. Suspect copies go first, then the copies of a scrub
// job, then the routine checks.
type scrub struct {
	turns
	suspects []uint64
	job      *scrubJob
	now      *check
}

// check is the copy that is being read.
type check struct {
	volume uint64
	by     checkedBy
	job    *scrubJob      // byJob
	req    *verifyRequest // byOrder
	copy   *volume.Check
	paid   uint64     // bytes of the step in progress
	grant  scrubGrant // byJob

	abandoned bool // it was interrupted, and runs again later
}

type checkedBy uint8

const (
	bySuspicion checkedBy = iota
	byJob
	bySelf
	byOrder // runs concurrently, under the node's background limit
)

// scrubJob is the progress of a scrub job on this disk.
type scrubJob struct {
	id, bytesPerSecond uint64
	left               []uint64
	total, done        uint64
	checked, damaged   uint64
	paused             bool
	credit             int64  // bytes that the master has granted, less those read
	master             string // address of the newest order
	began              time.Time
	skipped            bool // some copy could not be checked
}

func (j *scrubJob) runnable() bool { return j != nil && len(j.left) > 0 && !j.paused }

type checkOpened struct {
	check *check
	err   error
}

type checkStepped struct {
	check *check
	read  uint64
	done  bool
	err   error
}

type checkEnded struct {
	check *check
	cause string
	err   error
	gone  bool // it could not be opened
}

type checkDueNow struct{ check *check }

// scrubbed reports whether a copy can be checked: it has durable records, and is neither broken nor being received. An
// open copy is checked up to its watermark. A bad record there makes the master seal and repair the volume.
func scrubbed(s *volume.State) bool {
	return !s.Partial && !s.Broken && s.Watermark > volume.DataStart
}

// onCheckCopy queues a suspect copy ahead of all other kinds of checks.
func (d *Disk) onCheckCopy(ctx *runtime.Context, m *messages.CheckCopy) {
	s := &d.scrub
	if len(s.suspects) >= maxChecks || slices.Contains(s.suspects, m.Volume) ||
		(s.now != nil && s.now.by == bySuspicion && s.now.volume == m.Volume) {
		return
	}
	s.suspects = append(s.suspects, m.Volume)
	d.continueScrub(ctx)
}

// checkSuspects queues the copies in which local reads found errors.
func (d *Disk) checkSuspects(ctx *runtime.Context) {
	for _, id := range d.cfg.Volumes.TakeSuspects() {
		d.onCheckCopy(ctx, &messages.CheckCopy{Volume: uint64(id)})
	}
}

// scrubCopies starts, pauses or continues a scrub job, and replies with its progress.
func (d *Disk) scrubCopies(ctx *runtime.Context, to *actor.PID, m *messages.ScrubCopies) {
	s := &d.scrub
	if s.job == nil || s.job.id != m.Job {
		// A new job replaces the old one. Pausing that makes its running check stop after the current step.
		if s.job != nil {
			s.job.paused = true
		}
		s.job = &scrubJob{id: m.Job, began: ctx.Now()}
		states := d.cfg.Volumes.States()
		for i := range states {
			switch {
			case scrubbed(&states[i]):
				s.job.left = append(s.job.left, uint64(states[i].ID))
				s.job.total += states[i].Watermark
			case states[i].Broken: // there is nothing to read
				s.job.checked++
				s.job.damaged++
			}
		}
	}
	j := s.job
	j.bytesPerSecond = m.BytesPerSecond
	j.paused = m.Pause
	j.master = to.GetAddress()
	d.continueScrub(ctx)
	running := s.now != nil && s.now.job == j
	ctx.Send(to, &messages.ScrubCopiesReply{
		Header: messages.ReplyHeader(m.Header), Job: j.id, Disk: d.cfg.ID,
		TotalBytes: j.total, DoneBytes: j.done, Checked: j.checked, Damaged: j.damaged,
		Finished: len(j.left) == 0 && !running,
	})
}

// continueScrub begins the next check, if there is one and none is in progress.
func (d *Disk) continueScrub(ctx *runtime.Context) {
	s := &d.scrub
	if s.now != nil {
		return
	}
	c := &check{}
	switch {
	case len(s.suspects) > 0:
		c.volume = s.suspects[0]
		s.suspects = s.suspects[1:]
	case s.job.runnable():
		c.by = byJob
		c.job = s.job
		c.volume = s.job.left[0]
		s.job.left = s.job.left[1:]
	case d.runsRoutine() && d.routine.next(d.cfg.Volumes.Summary()):
		c.by = bySelf
		c.volume = uint64(d.routine.Volume)
	default:
		return
	}
	s.now = c
	d.openCheck(ctx, c)
}

// openCheck opens the copy that c checks.
func (d *Disk) openCheck(ctx *runtime.Context, c *check) {
	volumes := d.cfg.Volumes
	offset := d.routine.Offset
	ctx.OffloadTo(d.cfg.Device, func() any {
		copy, err := volumes.OpenCheck(model.VolumeID(c.volume))
		// Only a routine check continues within a copy. It then verifies the records' checksums, but not the seal's
		// digest.
		if err == nil && c.by == bySelf {
			copy.Resume(offset)
		}
		c.copy = copy
		return &checkOpened{check: c, err: err}
	})
}

func (d *Disk) onCheckOpened(ctx *runtime.Context, m *checkOpened) {
	if model.CodeOf(m.err) == model.CodeCorrupt { // its file is gone
		d.onCheckEnded(ctx, &checkEnded{check: m.check, cause: m.err.Error()})
		return
	}
	if m.err != nil { // it was dropped, or is not whole yet, or the disk has failed
		d.onCheckEnded(ctx, &checkEnded{check: m.check, gone: true, err: probeFailure(m.err)})
		return
	}
	d.nextStep(ctx, m.check)
}

// scrubRate returns the rate limit of c in bytes per second.
func (d *Disk) scrubRate(c *check) uint64 {
	switch c.by {
	case bySuspicion:
		return checkBytesPerSecond
	case byJob:
		return c.job.bytesPerSecond
	case byOrder:
		return d.settings.GetNodeBackgroundBytesPerSecond()
	}
	return max(pace.Share(d.settings.GetScrubBytesPerSecond(), d.load.foreground), d.routine.leastRate)
}

// charge counts bytes against the rate limit of c, and returns how long to wait before reading them.
func (d *Disk) charge(ctx *runtime.Context, c *check, bytes uint64) time.Duration {
	limiter := &d.scrub.turns
	load := d.load.foreground
	if c.by == byOrder {
		limiter = &d.verifies
	}
	if c.by == bySelf {
		load = 0 // its rate has yielded as far as the period allows
	}
	return limiter.take(ctx.Now(), d.scrubRate(c), bytes, load)
}

func (d *Disk) nextStep(ctx *runtime.Context, c *check) {
	rate := d.scrubRate(c)
	c.paid = min(pace.Piece(rate, d.sharedRate(c)), c.copy.TotalBytes())
	if c.by == bySelf { // paying for more than is left would delay the pass
		c.paid = min(c.paid, c.copy.TotalBytes()-c.copy.ReadBytes())
	}
	// A job also counts against the limit of the cluster, so the master must grant the step first. Only a check of a
	// job has a shared rate.
	if d.sharedRate(c) != 0 && c.job.credit < int64(c.paid) {
		// The number must not be 0, which means that no request is pending.
		c.grant = scrubGrant{request: ctx.Rand() | 1}
		d.requestScrubGrant(ctx, c)
		return
	}
	if wait := d.charge(ctx, c, c.paid); wait > 0 {
		ctx.After(wait, checkDueNow{c})
		return
	}
	d.step(ctx, c)
}

func (d *Disk) step(ctx *runtime.Context, c *check) {
	most := int(pace.Piece(d.scrubRate(c), d.sharedRate(c)))
	ctx.OffloadTo(d.cfg.Device, func() any {
		read, done, err := c.copy.Step(most)
		return &checkStepped{check: c, read: read, done: done, err: err}
	})
}

func (d *Disk) onCheckStepped(ctx *runtime.Context, m *checkStepped) {
	c := m.check
	if m.read > c.paid { // a step always finishes its last record; charge the excess
		d.charge(ctx, c, m.read-c.paid)
	}
	if c.by == byJob {
		c.job.done += m.read
		if m.done && m.err == nil { // the rest of a damaged copy needs no check
			c.job.done += c.copy.TotalBytes() - min(c.copy.TotalBytes(), c.copy.ReadBytes())
		}
	}
	if d.sharedRate(c) != 0 {
		c.job.credit -= int64(m.read)
	}
	resting := c.by == byJob && c.job.paused && !m.done
	if resting { // if the job resumes, it starts this copy again
		c.job.done -= min(c.job.done, c.copy.ReadBytes())
		c.job.left = append([]uint64{c.volume}, c.job.left...)
		c.abandoned = true
	}
	if c.by == bySelf && !m.done { // it yields to a job, and later resumes at the cursor
		s := &d.scrub
		r := &d.routine
		if r.follows(c) {
			r.Offset = c.copy.ReadBytes()
			r.dirty = true
		}
		resting = !r.follows(c) || !d.runsRoutine() || s.job.runnable()
		c.abandoned = resting
	}
	if !m.done && !resting {
		d.nextStep(ctx, c)
		return
	}
	failed := m.err
	readErr := c.copy.ReadError()
	failing := d.health.failing() != ""
	testRead := d.testRead()
	if readErr != nil {
		d.noteError(ctx, badBlocks, c.volume, readErr.Error())
	}
	ctx.OffloadTo(d.cfg.Device, func() any {
		// An outage of the disk says nothing about the copy, and a copy that counts as damaged is not rescued.
		if readErr != nil && (failing || testRead() != nil) {
			failed = model.Errorf(model.CodeUnavailable, "check volume", "the disk cannot read: %w", readErr)
		}
		cause, err := c.copy.Finish(resting || failed != nil)
		if failed != nil {
			err = failed
		}
		return &checkEnded{check: c, cause: cause, err: err}
	})
}

func (d *Disk) onCheckEnded(ctx *runtime.Context, m *checkEnded) {
	c := m.check
	s := &d.scrub
	if c.by == byOrder {
		d.endVerify(ctx, m)
	} else {
		s.now = nil
	}
	// An interrupted check moves no cursor and counts for nothing, because it runs again.
	if c.abandoned && m.err == nil {
		d.continueScrub(ctx)
		return
	}
	if vfs.IsDiskFailure(m.err) {
		d.noteError(ctx, badBlocks, c.volume, m.err.Error())
	}
	r := &d.routine
	// cause describes damage. An error without it means that the check has no verdict on the copy.
	skipped := m.err != nil && m.cause == ""
	if r.follows(c) {
		r.Volume++
		r.Offset = 0
		r.Skipped = r.Skipped || skipped
		r.dirty = true
	}
	if j := c.job; c.by == byJob {
		j.checked++
		j.skipped = j.skipped || skipped
		// The job has checked every copy, so it counts like a complete pass of the routine.
		if len(j.left) == 0 && !j.skipped {
			r.OldestAge = min(r.OldestAge, ctx.Now().Sub(j.began))
			r.dirty = true
		}
	}
	if m.err != nil {
		ctx.Log().Warn("a copy could not be checked", "volume", c.volume, "error", m.err)
	}
	if m.cause != "" {
		if c.by == byJob {
			c.job.damaged++
		}
		ctx.Meters().FailedScrubs.Inc()
		ctx.Log().Error("a copy is damaged; it is replaced from an intact copy, if one exists", "volume", c.volume,
			"cause", m.cause)
		if state, here := d.cfg.Volumes.State(model.VolumeID(c.volume)); here {
			d.announceDamage(ctx, []volume.State{state})
		}
	}
	d.continueScrub(ctx)
}

// announceDamage reports damaged copies to the master. Each capacity report repeats this until they are repaired.
func (d *Disk) announceDamage(ctx *runtime.Context, states []volume.State) {
	reported := 0
	for i := range states {
		s := &states[i]
		if s.Damage == "" {
			continue
		}
		reported++
		if reported > maxAnnounced {
			return // the rest is in the reports of volumes
		}
		ctx.Send(d.master, &messages.CopyDamaged{
			Disk: d.cfg.ID, Volume: uint64(s.ID), Generation: s.Generation,
			ReplicaGen: s.ReplicaGen, Cause: s.Damage,
		})
	}
}
