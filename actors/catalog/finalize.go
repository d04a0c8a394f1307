package catalog

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// The pauses between the requests for the snapshot that follows a finalization. They grow, because a snapshot that
// fails on a full disk takes space from the log each time.
const (
	firstFinalizationPause = 100 * time.Millisecond
	maxFinalizationPause   = 10 * time.Minute
)

// finalizationDue ends a pause of that length.
type finalizationDue struct{ pause time.Duration }

// needsOldRules reports whether a rebuild of the index would apply entries from before the newest finalization. The
// next release cannot do that.
func (c *Catalog) needsOldRules() bool {
	return c.cat != nil && c.meta.Index < c.cat.Cluster().GetFinalizedAt()
}

// watchFinalization makes sure that a snapshot follows the finalization of an upgrade. It depends only on the stored
// state, so it also works after a crash, and on a node that was down at the time.
func (c *Catalog) watchFinalization(ctx *runtime.Context) {
	if !c.finalizing && c.needsOldRules() {
		c.finalizing = true
		ctx.After(firstFinalizationPause, finalizationDue{firstFinalizationPause})
	}
}

func (c *Catalog) onFinalizationDue(ctx *runtime.Context, m finalizationDue) {
	c.finalizing = c.needsOldRules()
	if !c.finalizing {
		return
	}
	// The log decides when snapshots are taken, because it truncates itself behind them.
	ctx.Request(ctx.Runtime().Local(messages.LogPath),
		&messages.WantSnapshot{Header: &messages.Header{}, Index: c.cat.Cluster().FinalizedAt})
	pause := min(2*m.pause, maxFinalizationPause)
	ctx.After(pause, finalizationDue{pause})
}
