package compaction

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/messages"
)

// Limits of a pass.
const (
	passBytes = 64 << 20 // of the content in flight
	// workersPerWindow workers share passBytes, because each record is written to several.
	workersPerWindow = 3
	// readLimit is how long a disk waits for a source.
	readLimit = 4 * time.Second
	// sealedLimit is the timeout of a copy to a volume that was sealed meanwhile, whose primary may never reply. It
	// leaves time for the report of a silent source.
	sealedLimit = readLimit + time.Second/2
	waitLimit   = 2 * time.Minute
	// A move asks again after openPause, for up to openLimit, while a volume is being opened for it.
	openPause = 100 * time.Millisecond
	openLimit = 3 * time.Second
	// passRest is the pause of a volume from which a pass moved nothing, because the cause rarely disappears soon.
	// It doubles up to passRestMax.
	passRest    = 5 * time.Second
	passRestMax = time.Minute
	// maxLoggedUnreadable limits how many unreadable files are remembered in order to log each only once.
	maxLoggedUnreadable = 10_000
	// passFailures is the number of failed moves after which a pass skips the rest of a volume, so that its timeouts do
	// not delay the other volumes. The next pass continues there. In a salvage, a read that fails within
	// slowFailure does not count.
	passFailures = 64
	slowFailure  = time.Second
)

// pass moves the live records of a fixed set of volumes, a bounded number at a time.
type pass struct {
	rules.Pass
	*work
	window   rules.Window
	reserved bool   // of a conversion: as in rules.Target
	after    string // where the next page begins
	page     uint64 // request of the page in flight, 0: none
	pageAt   time.Time
	ended    bool // no further page is needed
	found    []*messages.NamedExtent
	moves    int               // in progress
	bytes    uint64            // of their content
	moved    map[uint64]bool   // for each volume with a move, whether a new place is in the log
	failed   map[uint64]int    // extents that could not be read or placed, by volume
	skipped  map[uint64]uint64 // the offset from which a volume was skipped
}

// backoff delays the next pass over a volume.
type backoff struct {
	idlePasses int // in a row that moved nothing
	until      time.Time
	from       uint64 // the offset at which that pass begins
}

// work is the state of compaction or of conversion. Neither waits for the passes or the bandwidth of the other.
type work struct {
	job      *messages.JobRow   // as the rows have it; nil: none
	backoffs map[uint64]backoff // of all volumes whose records can be moved
}

func (c *Compactor) running(w *work) (passes []rules.Pass) {
	for _, p := range c.passes {
		if p.work == w {
			passes = append(passes, p.Pass)
		}
	}
	return passes
}

// begin starts passes over volumes that still hold extents to move.
func (c *Compactor) begin(ctx *runtime.Context, w *work, due []*messages.VolumeRow, reserved bool) {
	for _, p := range c.space.Passes(due, c.running(w)) {
		c.passes = append(c.passes, &pass{
			Pass: p, work: w, reserved: reserved, moved: make(map[uint64]bool), failed: make(map[uint64]int),
			skipped: make(map[uint64]uint64),
		})
	}
	c.advance(ctx)
}

// advance lets the passes take turns to start moves, requests their next pages, and ends each after its last move.
func (c *Compactor) advance(ctx *runtime.Context) {
	if c.advancing {
		return
	}
	c.advancing = true // a move may end while it is being started
	for i := c.nextToMove(ctx); i >= 0; i = c.nextToMove(ctx) {
		p := c.passes[i]
		c.passes = append(slices.Delete(c.passes, i, i+1), p)
		n := p.found[0]
		p.found = p.found[1:]
		c.start(ctx, p, n)
	}
	c.advancing = false
	for _, p := range slices.Clone(c.passes) {
		switch {
		case len(p.found) > 0 || p.page != 0:
		case !p.ended:
			c.requestPage(ctx, p)
		case p.moves == 0:
			c.endPass(ctx, p)
		}
	}
}

func (c *Compactor) requestPage(ctx *runtime.Context, p *pass) {
	c.next++
	p.page, p.pageAt = c.next, ctx.Now()
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.Lookup{
		Header: &messages.Header{Request: p.page}, MinApplied: c.applied,
		Items: []*messages.LookupItem{{Kind: &messages.LookupItem_FindExtents{
			FindExtents: &messages.FindExtents{
				Volumes: p.Volumes, After: p.after, Rows: passRows.Get(ctx), ToConvert: p.work == &c.conversion,
			},
		}}},
	})
}

// stop lets a pass end with the moves that it has begun.
func (p *pass) stop() { p.found, p.page, p.ended = nil, 0, true }

func (c *Compactor) stopPasses(ctx *runtime.Context, w *work) {
	for _, p := range c.passes {
		if p.work == w {
			p.stop()
		}
	}
	c.advance(ctx)
}

// windowBytes returns how much content may be in flight. A fault turns it all into dead copies, so it is only
// a part of the room on any disk that is short of space: the rest is needed to free them.
func (c *Compactor) windowBytes() uint64 {
	return min(passBytes*uint64(max(1, len(c.nodes)/workersPerWindow)), c.space.TargetRoom()/4)
}

// nextToMove returns the index of the first pass that may start a move, or -1.
func (c *Compactor) nextToMove(ctx *runtime.Context) int {
	waiting := make(map[*work]int, 2)
	for _, m := range c.moves {
		if m.step == moveWaiting {
			waiting[m.pass.work]++
		}
	}
	return slices.IndexFunc(c.passes, func(p *pass) bool {
		if urgent := p.reserved || p.work == &c.compaction && c.urgent; !urgent && c.yield.Paused(ctx.Now()) {
			return false
		}
		window := min(p.window.Bytes(), c.window/uint64(len(c.passes)))
		return waiting[p.work] < passWaiting.Get(ctx) && len(p.found) > 0 && p.moves < passMoves.Get(ctx) &&
			(p.bytes == 0 || p.bytes+p.found[0].Extent.GetBodyBytes() <= window)
	})
}

// writesTo reports whether a move to a volume is in progress. Its record looks dead until the move is committed, and
// could not be committed once the volume retires.
func (c *Compactor) writesTo(volume uint64) bool {
	return slices.ContainsFunc(c.moves, func(m *move) bool { return m.target.GetVolume() == volume })
}

func (c *Compactor) onPage(ctx *runtime.Context, request uint64, m *messages.FindExtentsReply) {
	for _, p := range c.passes {
		switch {
		case p.page != request:
		case m.Error != nil:
			p.stop() // the next pass starts over
		default:
			p.page, p.found, p.after, p.ended = 0, m.Found, m.Next, m.Next == ""
		}
	}
	c.advance(ctx)
}

// endPass ends a pass, and delays the volumes from which it could move nothing. If it found no extents in a volume, the
// remaining live bytes belong to manifests that Expire commands are releasing.
func (c *Compactor) endPass(ctx *runtime.Context, p *pass) {
	c.passes = slices.DeleteFunc(c.passes, func(other *pass) bool { return other == p })
	rest := passRest
	if slices.ContainsFunc(c.disks, c.isShort) { // writes may be waiting
		rest = compactBusy
	}
	for _, id := range p.Volumes {
		b, movable := p.backoffs[id]
		switch moved, tried := p.moved[id]; {
		case !movable:
			continue
		case moved:
			b = backoff{}
		case tried:
			b.until = ctx.Now().Add(min(rest<<min(b.idlePasses, 8), passRestMax))
			b.idlePasses++
		}
		b.from = p.skipped[id]
		p.backoffs[id] = b
	}
}

// endRests lets compaction try its volumes again when a drop has made room on a disk that is short of space. Their
// moves have probably failed for lack of that room, and their pauses may have grown beyond the deadline of the writes
// that wait for them. A salvage keeps its pause, because its reads fail.
func (c *Compactor) endRests(dropped *messages.VolumeRow) {
	isShort := func(m *messages.VolumeMember) bool { return c.isShort(m.Disk) }
	if dropped.SealedEnd == 0 || !slices.ContainsFunc(dropped.Members, isShort) {
		return
	}
	for id, b := range c.compaction.backoffs { // each is changed by itself: the order does not matter
		if row := c.rows[id]; row != nil && !c.space.NeedsSalvage(row) {
			c.compaction.backoffs[id] = backoff{from: b.from}
		}
	}
}

// sweep handles timeouts. The next pass retries the moves that it abandons.
func (c *Compactor) sweep(ctx *runtime.Context) {
	now := ctx.Now()
	for _, p := range c.passes {
		if p.page != 0 && now.Sub(p.pageAt) >= compactSteps.Get(ctx) {
			p.stop()
		}
	}
	c.advance(ctx)
	for _, m := range slices.Clone(c.moves) {
		switch age := now.Sub(m.since); {
		case (m.step == moveWaiting || m.step == moveDelayed) && age < waitLimit:
		case m.step == moveProving && now.Sub(m.began) < moveTimeout.Get(ctx):
			if age >= compactProof.Get(ctx) {
				c.prove(ctx, m)
			}
		case m.step == moveCopying && age >= sealedLimit && !c.takesWrites(m.target.Volume):
			c.end(ctx, m)
		case m.step != moveProving && age < stepLimit.Get(ctx):
		default:
			c.end(ctx, m)
		}
	}
}

// takesWrites reports whether a volume is open, or newer than the rows that the compactor has read.
func (c *Compactor) takesWrites(volume uint64) bool {
	row := c.rows[volume]
	return row == nil || row.State == messages.VolumeState_OPEN
}

// end takes a move out of the window, whether it succeeded or not.
func (c *Compactor) end(ctx *runtime.Context, m *move) {
	i := slices.Index(c.moves, m)
	if i < 0 {
		return
	}
	c.moves = slices.Delete(c.moves, i, i+1)
	m.pass.moves--
	m.pass.bytes -= m.named.Extent.BodyBytes
	c.Cancel(m.proposal)
	c.advance(ctx)
}
