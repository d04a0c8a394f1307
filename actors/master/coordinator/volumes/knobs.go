package volumes

import (
	"time"

	"tiercel/actors/runtime"
)

var (
	// reclaimAfter is how long an open volume must have been worth compacting before it is sealed, unless a disk is
	// short of space. It limits how many volumes a stream of overwrites goes through.
	reclaimAfter = runtime.NewKnob("volumes.reclaimAfter", 20*time.Second, time.Second)
	// codedIdle is how long a coded route lasts without a write, and then a coded volume without a route.
	codedIdle = runtime.NewKnob("volumes.codedIdle", 5*time.Minute, 3*time.Second)
	// demandHold is how long a pool keeps its further volumes after its load has ended.
	demandHold = runtime.NewKnob("volumes.demandHold", 5*time.Minute, 3*time.Second)
	// useLease is how long a planned seal waits for a granted write that no gateway reports.
	useLease = runtime.NewKnob("volumes.useLease", 3*time.Second, time.Second)
	// actionTimeout bounds the wait for one step; repeating a step is harmless.
	actionTimeout = runtime.NewKnob("volumes.actionTimeout", 10*time.Second, 500*time.Millisecond)
	// reportTimeout is how long a round waits for workers without any progress.
	reportTimeout = runtime.NewKnob("volumes.reportTimeout", time.Second, 500*time.Millisecond)
	// reportLinger is how long a round waits before it looks for evidence that the late workers have failed.
	reportLinger = runtime.NewKnob("volumes.reportLinger", 100*time.Millisecond, time.Millisecond)
	// scoresTimeout is the time after which a round that waits for no worker requests the scores, or does so again.
	scoresTimeout = runtime.NewKnob("volumes.scoresTimeout", 300*time.Millisecond, 30*time.Millisecond)
	// Opening a volume is aborted after openTimeout. Sealing proceeds after fenceTimeout if enough members have
	// answered, and is aborted after fenceGiveUp. All three count the time without progress.
	openTimeout  = runtime.NewKnob("volumes.openTimeout", 2*time.Second, 100*time.Millisecond)
	fenceTimeout = runtime.NewKnob("volumes.fenceTimeout", 500*time.Millisecond, 5*time.Millisecond)
	fenceGiveUp  = runtime.NewKnob("volumes.fenceGiveUp", 10*time.Second, 200*time.Millisecond)
)
