package compaction

import (
	"tiercel/actors/runtime"
	"tiercel/messages"
)

// evict proposes to evict files for the workers that need space. It reports whether that may free any.
//
// Each command follows from rows that include the one before it, so no need is served twice. A command that has read
// its share of rows without meeting the needs is continued in the next round, because the oldest files may be on other
// workers.
func (c *Compactor) evict(ctx *runtime.Context, needs []*messages.Evict_Need) bool {
	e := &c.eviction
	if len(needs) == 0 {
		e.after, e.futile = "", false
		return false
	}
	if c.applied < e.index || ctx.Now().Before(e.rest) {
		return !e.futile
	}
	e.rest = ctx.Now().Add(compactSteps)
	evict := &messages.Evict{Needs: needs, After: e.after}
	c.Propose(ctx, &messages.Command{Kind: &messages.Command_Evict{Evict: evict}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			e.index, e.after = o.Index, o.Result.GetDetails()["next"]
			if e.futile = !o.Dropped && o.Result.GetId() == 0 && e.after == ""; !e.futile {
				e.rest = ctx.Now()
			}
			if e.after != "" {
				c.readRows(ctx)
			}
		})
	return !e.futile
}
