package compaction

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/messages"
)

// A pass lists the live records of its volumes page by page, and starts a move for each record as its limits allow. It
// tries each record once. A record whose move fails is still in its volume, so a later pass lists it again.

// Limits of the content in flight.
const (
	// passBytes is the most that one pass has in flight.
	passBytes = 64 << 20
	// The limit of all passes together grows by passBytes for every workersPerWindow workers. It does not grow with
	// each worker, because a record is written to several.
	workersPerWindow = 3
)

// Timeouts of a move. knobs.go has further ones.
const (
	// bandwidthTimeout is how long a move waits for a grant of bandwidth.
	bandwidthTimeout = 2 * time.Minute
	// While a target volume is being opened, a move asks for it every targetOpenPause, for up to targetOpenTimeout.
	targetOpenPause   = 100 * time.Millisecond
	targetOpenTimeout = 3 * time.Second
	// sourceReadTimeout is how long the disk that copies a record waits for the source.
	sourceReadTimeout = 4 * time.Second
	// sealedTargetTimeout is the timeout of a copy whose target was sealed meanwhile, so that its primary may never
	// reply. It exceeds sourceReadTimeout, so that a primary that does work can still report a silent source.
	sealedTargetTimeout = sourceReadTimeout + time.Second/2
)

// Limits for volumes whose records cannot be moved.
const (
	// A volume from which a pass has moved nothing waits for minBackoff, because the cause rarely disappears soon. The
	// wait doubles with each further such pass, up to maxBackoff.
	minBackoff = 5 * time.Second
	maxBackoff = time.Minute
	// maxDoublings keeps the shift from overflowing. It is enough for busyRoundInterval to reach maxBackoff.
	maxDoublings = 8
	// After maxFailedMoves in one volume, a pass skips the rest of it, so that its timeouts do not delay the other
	// volumes. The next pass continues at that offset.
	maxFailedMoves = 64
	// In the salvage of a damaged volume, a read that fails faster than slowFailure does not count as a failed move.
	slowFailure = time.Second
	// maxLoggedUnreadable limits how many unreadable files are remembered in order to log each only once.
	maxLoggedUnreadable = 10_000
)

// activity is the state of either compaction or conversion. Each has its own job and its own passes, so neither waits
// for the bandwidth of the other.
type activity struct {
	job *messages.JobRow // as of the newest round; nil if there is none
	// backoffs has an entry for each volume whose records may be moved, even if it need not wait. Passes skip volumes
	// without an entry.
	backoffs map[uint64]backoff
}

// paused reports whether an operator has paused the job.
func (a *activity) paused() bool { return a.job.GetState() == messages.JobState_PAUSED }

// backoff says when and where the next pass over a volume begins. The zero value means now, at the first record.
type backoff struct {
	idlePasses int // consecutive passes that moved nothing
	until      time.Time
	fromOffset uint64
}

// pass moves the live records of a fixed set of volumes, a bounded number at a time.
type pass struct {
	rules.Pass      // the volumes, and the disk from which they are preferably read
	*activity       // to which the pass belongs
	reserved   bool // it is a conversion that frees space on full disks, and may use the room kept for compaction

	// The listing. The next page is requested only when the previous one is used up.
	queued          []*messages.NamedExtent // records of the current page whose moves have not started
	cursor          string                  // where the next page begins
	pageRequest     uint64                  // number of the lookup in flight; 0: none
	pageRequestedAt time.Time
	listingDone     bool // the last page has arrived, or the pass was stopped

	// The moves in flight.
	window        rules.Window // limits inFlightBytes to about what the pass moves in a second
	inFlightMoves int
	inFlightBytes uint64

	// The results by volume, from which endPass sets the backoffs.
	moved       map[uint64]bool   // no entry: no record was tried; true: a MoveRecord has reached the log
	failedMoves map[uint64]int    // records that could not be read, or that got no suitable target
	skippedFrom map[uint64]uint64 // the offset of the first record that was skipped after maxFailedMoves
}

// runningPasses returns the passes of an activity.
func (c *Compactor) runningPasses(a *activity) (passes []rules.Pass) {
	for _, p := range c.passes {
		if p.activity == a {
			passes = append(passes, p.Pass)
		}
	}
	return passes
}

// startPasses starts passes over those of the volumes that no pass of the activity has yet, as far as the rules allow.
// reserved becomes pass.reserved.
func (c *Compactor) startPasses(ctx *runtime.Context, a *activity, volumes []*messages.VolumeRow, reserved bool) {
	for _, planned := range c.space.Passes(volumes, c.runningPasses(a)) {
		c.passes = append(c.passes, &pass{
			Pass:        planned,
			activity:    a,
			reserved:    reserved,
			moved:       make(map[uint64]bool),
			failedMoves: make(map[uint64]int),
			skippedFrom: make(map[uint64]uint64),
		})
	}
	c.advance(ctx)
}

// stop lets a pass start no further moves. It ends when those in flight have ended.
func (p *pass) stop() {
	p.queued = nil
	p.pageRequest = 0
	p.listingDone = true
}

// stopPasses stops all passes of an activity.
func (c *Compactor) stopPasses(ctx *runtime.Context, a *activity) {
	for _, p := range c.passes {
		if p.activity == a {
			p.stop()
		}
	}
	c.advance(ctx)
}

// advance takes all steps that the passes can take now. It is called after each event that may allow one.
func (c *Compactor) advance(ctx *runtime.Context) {
	// A move can end while it is being started, and endMove calls advance. The outer call then does the work.
	if c.advancing {
		return
	}
	c.advancing = true
	c.startMoves(ctx)
	c.advancing = false

	for _, p := range slices.Clone(c.passes) { // endPass changes c.passes
		if len(p.queued) > 0 || p.pageRequest != 0 {
			continue
		}
		if !p.listingDone {
			c.requestPage(ctx, p)
		} else if p.inFlightMoves == 0 {
			c.endPass(ctx, p)
		}
	}
}

// startMoves starts moves until no pass may start another. A pass goes to the back of c.passes after each record, so
// that the passes take turns.
func (c *Compactor) startMoves(ctx *runtime.Context) {
	for i := c.nextToMove(ctx); i >= 0; i = c.nextToMove(ctx) {
		p := c.passes[i]
		c.passes = append(slices.Delete(c.passes, i, i+1), p)

		record := p.queued[0]
		p.queued = p.queued[1:]
		c.startMove(ctx, p, record)
	}
}

// nextToMove returns the index of the first pass that may start a move, or -1.
func (c *Compactor) nextToMove(ctx *runtime.Context) int {
	awaitingBandwidth := make(map[*activity]int, 2)
	for _, m := range c.moves {
		if m.step == moveAwaitsBandwidth {
			awaitingBandwidth[m.pass.activity]++
		}
	}
	return slices.IndexFunc(c.passes, func(p *pass) bool {
		// Passes yield to slow writes of clients, unless they free a full disk or save content that is at risk. One
		// such volume exempts all passes of compaction.
		urgent := p.reserved || (p.activity == &c.compaction && c.urgent)
		if !urgent && c.yield.Paused(ctx.Now()) {
			return false
		}
		// The passes of an activity share the bandwidth of one job. If enough moves wait for it, another would only
		// lengthen that queue.
		jobIsSaturated := awaitingBandwidth[p.activity] >= passWaiting.Get(ctx)
		if jobIsSaturated || len(p.queued) == 0 || p.inFlightMoves >= passMoves.Get(ctx) {
			return false
		}

		// A pass gets an equal share of the limit of all passes, or its own window if that is smaller. One record is
		// always allowed, or a record that is larger than the window would never move.
		window := min(p.window.Bytes(), c.maxInFlightBytes/uint64(len(c.passes)))
		return p.inFlightBytes == 0 || p.inFlightBytes+p.queued[0].Extent.GetBodyBytes() <= window
	})
}

// inFlightLimit returns how many bytes all passes together may have in flight.
//
// A restart turns everything in flight into dead records in the target volumes, and compacting those takes room again.
// The limit is therefore at most a quarter of the room on any target disk that is short of space. If moves could take
// all of that room, the disk could stay full for ever.
func (c *Compactor) inFlightLimit() uint64 {
	forClusterSize := passBytes * uint64(max(1, len(c.nodes)/workersPerWindow))
	return min(forClusterSize, c.space.TargetRoom()/4)
}

// requestPage asks the catalog for the next live records of a pass. A conversion gets only those that are marked for
// another scheme.
func (c *Compactor) requestPage(ctx *runtime.Context, p *pass) {
	c.lastRequest++
	p.pageRequest = c.lastRequest
	p.pageRequestedAt = ctx.Now()
	find := &messages.FindExtents{
		Volumes: p.Volumes, After: p.cursor, Rows: passRows.Get(ctx), ToConvert: p.activity == &c.conversion,
	}
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.Lookup{
		Header:     &messages.Header{Request: p.pageRequest},
		MinApplied: c.applied, // the page must not be older than the rows from which the pass was planned
		Items:      []*messages.LookupItem{{Kind: &messages.LookupItem_FindExtents{FindExtents: find}}},
	})
}

// onPage queues the records of a page in the pass that waits for it, if any.
func (c *Compactor) onPage(ctx *runtime.Context, request uint64, page *messages.FindExtentsReply) {
	for _, p := range c.passes {
		if p.pageRequest != request {
			continue
		}
		if page.Error != nil {
			p.stop()
			continue
		}
		p.pageRequest = 0
		p.queued = page.Found
		p.cursor = page.Next
		p.listingDone = page.Next == ""
	}
	c.advance(ctx)
}

// endPass removes a pass that has nothing left to do, and sets the backoffs of its volumes.
func (c *Compactor) endPass(ctx *runtime.Context, p *pass) {
	c.passes = slices.DeleteFunc(c.passes, func(other *pass) bool { return other == p })

	firstWait := minBackoff
	if slices.ContainsFunc(c.disks, c.isShort) { // writes may be waiting for the space
		firstWait = busyRoundInterval
	}
	for _, id := range p.Volumes {
		b, movable := p.backoffs[id]
		if !movable {
			continue
		}
		// A volume in which no record was tried has not failed, and keeps its backoff. It may have live bytes all the
		// same, which belong to deleted files whose extents the catalog is still releasing.
		moved, tried := p.moved[id]
		if moved {
			b = backoff{}
		} else if tried {
			b.until = ctx.Now().Add(min(firstWait<<min(b.idlePasses, maxDoublings), maxBackoff))
			b.idlePasses++
		}
		b.fromOffset = p.skippedFrom[id] // 0 if nothing was skipped, so the failed records get another try
		p.backoffs[id] = b
	}
}

// resetBackoffs lets compaction try its volumes again when a drop has made room on a disk that is short of space. Their
// moves have probably failed for lack of that room, and their backoffs may have grown beyond the deadline of the writes
// that wait for space. A volume that needs salvage keeps its backoff, because room does not help against failing reads.
func (c *Compactor) resetBackoffs(dropped *messages.VolumeRow) {
	onFullDisk := func(m *messages.VolumeMember) bool { return c.isShort(m.Disk) }
	madeRoom := dropped.SealedEnd != 0 && slices.ContainsFunc(dropped.Members, onFullDisk)
	if !madeRoom {
		return
	}
	for id, b := range c.compaction.backoffs { // each is changed by itself: the order does not matter
		if row := c.rows[id]; row != nil && !c.space.NeedsSalvage(row) {
			c.compaction.backoffs[id] = backoff{fromOffset: b.fromOffset}
		}
	}
}

// checkTimeouts stops the passes whose page has not arrived, and abandons the moves that make no progress. It also
// repeats the polls of the moves that wait for members to sync. It runs once in each round.
func (c *Compactor) checkTimeouts(ctx *runtime.Context) {
	now := ctx.Now()
	for _, p := range c.passes {
		if p.pageRequest != 0 && now.Sub(p.pageRequestedAt) >= compactSteps.Get(ctx) {
			p.stop()
		}
	}
	c.advance(ctx)

	for _, m := range slices.Clone(c.moves) { // endMove changes c.moves
		if c.timedOut(ctx, m, now) {
			c.endMove(ctx, m)
		} else if m.step == moveAwaitsSync && now.Sub(m.stepBeganAt) >= compactProof.Get(ctx) {
			c.pollWatermarks(ctx, m)
		}
	}
}

// timedOut reports whether a move has waited too long in its current step.
func (c *Compactor) timedOut(ctx *runtime.Context, m *move, now time.Time) bool {
	waited := now.Sub(m.stepBeganAt)
	switch m.step {
	case moveAwaitsBandwidth, moveAwaitsMembers:
		return waited >= bandwidthTimeout
	case moveAwaitsSync: // each poll begins the step anew, so the time counts from the last progress
		return now.Sub(m.progressAt) >= moveTimeout.Get(ctx)
	case moveCopying:
		if waited >= sealedTargetTimeout && !c.takesWrites(m.grant.Volume) {
			return true
		}
	}
	return waited >= stepLimit.Get(ctx)
}

// takesWrites reports whether a volume is open. A volume without a row counts as open, because the coordinator may have
// created it since the newest status.
func (c *Compactor) takesWrites(volume uint64) bool {
	row := c.rows[volume]
	return row == nil || row.State == messages.VolumeState_OPEN
}

// isMoveTarget reports whether a volume was granted to a move that is still in flight.
func (c *Compactor) isMoveTarget(volume uint64) bool {
	return slices.ContainsFunc(c.moves, func(m *move) bool { return m.grant.GetVolume() == volume })
}

// endMove forgets a move, whether it has succeeded or not, and gives its room to the next one. Later replies to its
// requests are ignored. It does nothing if the move has already ended.
func (c *Compactor) endMove(ctx *runtime.Context, m *move) {
	i := slices.Index(c.moves, m)
	if i < 0 {
		return
	}
	c.moves = slices.Delete(c.moves, i, i+1)
	m.pass.inFlightMoves--
	m.pass.inFlightBytes -= m.record.Extent.BodyBytes
	c.Cancel(m.proposal) // only the callback; the command may still take effect
	c.advance(ctx)
}
