package compaction

import (
	"time"

	"tiercel/actors/runtime"
)

var (
	compactEvery = runtime.NewKnob("compaction.compactEvery", 2*time.Second, 250*time.Millisecond)
	// compactSteps is the timeout of one step.
	compactSteps = runtime.NewKnob("compaction.compactSteps", 5*time.Second, 100*time.Millisecond)
	// compactProof is the interval at which the members' watermarks are polled.
	compactProof = runtime.NewKnob("compaction.compactProof", 300*time.Millisecond, 10*time.Millisecond)
	// passRows limits the records in one page.
	passRows = runtime.NewKnob[uint32]("compaction.passRows", 256, 1)
	// passMoves limits the extents that one pass has in flight.
	passMoves = runtime.NewKnob("compaction.passMoves", 64, 1)
	// passWaiting is how many moves may wait for bandwidth, each for at most bandwidthTimeout. Then the next pass
	// asks again.
	passWaiting = runtime.NewKnob("compaction.passWaiting", 4, 1)
	// Times without progress: moveTimeout until all members have the extent, stepLimit for one reply.
	// moveTimeout must exceed the delay with which a worker syncs tier 3.
	moveTimeout = runtime.NewKnob("compaction.moveTimeout", 15*time.Second, 3*time.Second)
	stepLimit   = runtime.NewKnob("compaction.stepLimit", 10*time.Second, 500*time.Millisecond)
	// pinsEvery is the least time between two requests for the same volumes.
	pinsEvery = runtime.NewKnob("compaction.pinsEvery", time.Second, 10*time.Millisecond)
)
