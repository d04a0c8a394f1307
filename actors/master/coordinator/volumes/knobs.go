package volumes

import (
	"time"

	"tiercel/actors/runtime"
)

var (
	// reclaimAfter is how long an open volume must have been worth compacting before it is sealed, unless a disk is
	// short of space. It limits how many volumes a stream of overwrites goes through.
	reclaimAfter = runtime.NewKnob("volumes.reclaimAfter", 20*time.Second, time.Second)
	// actionTimeout bounds the wait for one step; repeating a step is harmless.
	actionTimeout = runtime.NewKnob("volumes.actionTimeout", 10*time.Second, 500*time.Millisecond)
	// reportTimeout bounds the wait for workers that do not answer, and for the scores.
	reportTimeout = runtime.NewKnob("volumes.reportTimeout", 300*time.Millisecond, 30*time.Millisecond)
	// reportLinger bounds the wait for the others once most have answered. It must exceed the spread of round trips:
	// a worker that is late in some rounds has its volumes sealed and replaced again and again.
	reportLinger = runtime.NewKnob("volumes.reportLinger", 100*time.Millisecond, 10*time.Millisecond)
	// Opening a volume is aborted after openTimeout. Sealing proceeds after fenceTimeout if at least one member has
	// answered, and is aborted after fenceGiveUp.
	openTimeout  = runtime.NewKnob("volumes.openTimeout", 2*time.Second, 100*time.Millisecond)
	fenceTimeout = runtime.NewKnob("volumes.fenceTimeout", 500*time.Millisecond, 5*time.Millisecond)
	fenceGiveUp  = runtime.NewKnob("volumes.fenceGiveUp", 10*time.Second, 200*time.Millisecond)
)
