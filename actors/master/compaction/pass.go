package compaction

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Limits of a pass.
const (
	passBytes = 64 << 20 // of the content in flight
	// readLimit is how long a worker waits for a source.
	readLimit = 4 * time.Second
	// sealedLimit is the timeout of a copy to a volume that was sealed meanwhile, whose primary may never reply. It
	// leaves time for the report of a silent source.
	sealedLimit = readLimit + time.Second/2
	waitLimit   = 2 * time.Minute
	// passRest is the pause after a pass that moved nothing, because the cause rarely disappears soon. It doubles up
	// to passRestMax.
	passRest    = 5 * time.Second
	passRestMax = time.Minute
	// maxLoggedUnreadable limits how many unreadable files are remembered in order to log each only once.
	maxLoggedUnreadable = 10_000
	// passFailures is the number of unreadable extents after which a pass skips a volume, so that its timeouts do not
	// delay the other volumes.
	passFailures = 64
)

// pass moves the live records of a fixed set of volumes, a bounded number at a time.
type pass struct {
	volumes   []uint64 // that are being emptied
	after     string   // where the next page begins
	page      uint64   // request of the page in flight, 0: none
	pageAt    time.Time
	ended     bool // the last page has come
	found     []*messages.NamedExtent
	moves     []*move        // in progress, oldest first
	bytes     uint64         // of their content
	any       bool           // something was found
	moved     int            // extents whose new place is in the log
	advancing bool           // advance is running
	failed    map[uint64]int // extents that could not be read, by volume
}

// begin starts a pass over the volumes that still hold live extents.
func (c *Compactor) begin(ctx *runtime.Context, volumes []uint64) {
	c.pass = &pass{volumes: volumes, failed: make(map[uint64]int)}
	c.advance(ctx)
}

// advance starts as many moves as the window allows, requests the next page, and ends the pass after the last move.
func (c *Compactor) advance(ctx *runtime.Context) {
	p := c.pass
	if p == nil || p.advancing {
		return
	}
	p.advancing = true // a move may end while it is being started
	for p.room(ctx, c.window) {
		n := p.found[0]
		p.found = p.found[1:]
		c.start(ctx, n)
	}
	p.advancing = false
	switch {
	case len(p.found) > 0 || p.page != 0:
	case !p.ended:
		c.next++
		p.page, p.pageAt = c.next, ctx.Now()
		ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.Lookup{
			Header: &messages.Header{Request: p.page}, MinApplied: c.applied,
			Items: []*messages.LookupItem{{Kind: &messages.LookupItem_FindExtents{
				FindExtents: &messages.FindExtents{Volumes: p.volumes, After: p.after, Rows: passRows.Get(ctx)},
			}}},
		})
	case len(p.moves) == 0:
		c.endPass(ctx)
	}
}

// stopPass lets a pass end with the moves that it has begun. It would otherwise read all its remaining records.
func (c *Compactor) stopPass(ctx *runtime.Context) {
	if p := c.pass; p != nil {
		p.found, p.page, p.ended, p.any = nil, 0, true, true
		c.advance(ctx)
	}
}

// windowBytes returns how much content may be in flight. A fault turns it all into dead copies, so it is only
// a part of the room on any disk that is short of space: the rest is needed to free them.
func (c *Compactor) windowBytes() uint64 {
	window := uint64(passBytes)
	for _, node := range c.nodes {
		if c.isShort(node) {
			window = min(window, placement.CompactionRoom(c.space.Workers[node].GetReport())/4)
		}
	}
	return window
}

// room reports whether the next move may start.
func (p *pass) room(ctx *runtime.Context, window uint64) bool {
	if len(p.found) == 0 || len(p.moves) >= passMoves.Get(ctx) ||
		p.bytes > 0 && p.bytes+p.found[0].Extent.GetBodyBytes() > window {
		return false
	}
	waiting := 0
	for _, m := range p.moves {
		if m.step == moveWaiting {
			waiting++
		}
	}
	return waiting < passWaiting.Get(ctx)
}

// writesTo reports whether a move to a volume is in progress. Its record looks dead until the move is committed, and
// could not be committed once the volume retires. It is false for a nil pass.
func (p *pass) writesTo(volume uint64) bool {
	return p != nil && slices.ContainsFunc(p.moves, func(m *move) bool { return m.target == volume })
}

func (c *Compactor) onPage(ctx *runtime.Context, request uint64, m *messages.FindExtentsReply) {
	p := c.pass
	if p == nil || p.page != request {
		return
	}
	p.page = 0
	if m.Error != nil {
		c.pass = nil // the next pass starts over
		return
	}
	p.found, p.after, p.ended = m.Found, m.Next, m.Next == ""
	p.any = p.any || len(m.Found) > 0
	c.advance(ctx)
}

// endPass ends the pass and schedules the next. If it found no extents, the remaining live bytes belong to manifests
// that Expire commands are releasing.
func (c *Compactor) endPass(ctx *runtime.Context) {
	p := c.pass
	c.pass = nil
	if p.moved > 0 {
		c.idlePasses = 0
	} else {
		rest := passRest
		if slices.ContainsFunc(c.nodes, c.isShort) { // writes may be waiting
			rest = compactBusy
		}
		c.rest = ctx.Now().Add(min(rest<<min(c.idlePasses, 8), passRestMax))
		c.idlePasses++
	}
	if !p.any {
		c.rest = time.Time{}
	}
}

// sweep handles timeouts of the pass. The next pass retries the moves that it abandons.
func (c *Compactor) sweep(ctx *runtime.Context) {
	p := c.pass
	if p == nil {
		return
	}
	now := ctx.Now()
	if p.page != 0 && now.Sub(p.pageAt) >= compactSteps.Get(ctx) {
		c.pass = nil
		return
	}
	for _, m := range slices.Clone(p.moves) {
		switch age := now.Sub(m.since); {
		case m.step == moveWaiting && age < waitLimit:
		case m.step == moveProving && now.Sub(m.began) < moveTimeout.Get(ctx):
			if age >= compactProof.Get(ctx) {
				c.prove(ctx, m)
			}
		case m.step == moveCopying && age >= sealedLimit && !c.takesWrites(m.target):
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
	p := c.pass
	if p == nil || !slices.Contains(p.moves, m) {
		return
	}
	p.moves = slices.DeleteFunc(p.moves, func(other *move) bool { return other == m })
	p.bytes -= m.named.Extent.BodyBytes
	c.Cancel(m.proposal)
	c.advance(ctx)
}
