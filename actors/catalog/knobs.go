package catalog

import (
	"time"

	"tiercel/actors/runtime"
)

var (
	// turnEntries is how many entries are applied before the other messages in the mailbox get their turn. So a
	// listing, a status or a piece of a snapshot does not wait for the backlog of a saturated catalog. An entry counts
	// once more for each entryBytes.
	turnEntries = runtime.NewKnob("catalog.turnEntries", 256, 1)
	// maxWaiting limits the waiting lookups. Those without a listing have as much room again, so that listings cannot
	// crowd them out.
	maxWaiting = runtime.NewKnob("catalog.maxWaiting", 4096, 2)
	// fetchTimeout is the time without progress after which a piece of a snapshot is requested again. It grows
	// during a download if that was needless.
	fetchTimeout = runtime.NewKnob("catalog.fetchTimeout", time.Second, 20*time.Millisecond)
	fetchPiece   = runtime.NewKnob("catalog.fetchPiece", 1<<20, 1<<10)
	// feedPage bounds the volume rows of one page of the change feed. Log entries are applied between two pages.
	feedPage = runtime.NewKnob("catalog.feedPage", 1024, 2)
	// watchTimeout is how long an AwaitChanges waits. A node that has asked a former master is that late.
	watchTimeout = runtime.NewKnob("catalog.watchTimeout", time.Second, 20*time.Millisecond)
	// maxOffloaded limits the lookups that read a view. Further listings wait. Other lookups are answered in the
	// mailbox, which slows their senders.
	maxOffloaded = runtime.NewKnob("catalog.maxOffloaded", 8, 1)
)
