package compaction

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// eviction is the state of the commands that evict files.
type eviction struct {
	index  uint64    // of the last command
	rest   time.Time // earliest start of the next one
	futile bool      // the last search over all files found none
	// The oldest files may be on other disks. The next command continues behind them.
	after string
	began time.Time // when a command last started at the oldest file
}

// searchAgain is how long commands continue where the last one stopped, if that one met its needs.
const searchAgain = time.Minute

// evict proposes to evict files for the disks that need space, and reports whether that may free any. Each command
// follows from rows that include the one before it, so no need is served twice.
func (c *Compactor) evict(ctx *runtime.Context, needs []*messages.Evict_Need) bool {
	e := &c.eviction
	if len(needs) == 0 {
		if e.futile = false; ctx.Now().Sub(e.began) > searchAgain {
			e.after = ""
		}
		return false
	}
	// Wait while a command is in flight, or the status does not include it yet. rest is also the pause after a futile
	// search.
	if c.applied < e.index || ctx.Now().Before(e.rest) {
		return !e.futile
	}
	if e.rest = ctx.Now().Add(compactSteps.Get(ctx)); e.after == "" {
		e.began = ctx.Now()
	}
	evict := &messages.Evict{Needs: needs, After: e.after}
	c.Propose(ctx, &messages.Command{Kind: &messages.Command_Evict{Evict: evict}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			e.index = o.Index
			e.after = o.Result.GetDetails()["next"]
			// Id is the number of evicted files. An empty "next" means that the search has reached the last file.
			if e.futile = !o.Dropped && o.Result.GetId() == 0 && e.after == ""; !e.futile {
				e.rest = ctx.Now()
			}
			if e.after != "" {
				c.requestStatus(ctx)
			}
		})
	return !e.futile
}
