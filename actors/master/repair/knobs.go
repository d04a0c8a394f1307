package repair

import (
	"time"

	"tiercel/actors/runtime"
)

var (
	// settlePause is the delay before a failed copy is retried. It doubles with each failure.
	settlePause = runtime.NewKnob("repair.settlePause", 10*time.Second, 200*time.Millisecond)
	// orderAgain is the timeout after which an unanswered order is repeated.
	orderAgain = runtime.NewKnob("repair.orderAgain", 10*time.Second, 100*time.Millisecond)
	// decisionTimeout is how long a command is waited for before the step is taken again.
	decisionTimeout = runtime.NewKnob("repair.decisionTimeout", 5*time.Second, 50*time.Millisecond)
	// maxScans limits the volumes that are scanned concurrently.
	maxScans = runtime.NewKnob("repair.maxScans", 4, 1)
	// sweepEveryTicks is the pause between two sweeps of a disk. A sweep finds copies that are left over because a
	// message was lost, the master changed, or the disk was offline.
	sweepEveryTicks = runtime.NewKnob("repair.sweepEveryTicks", 30, 1)
)
