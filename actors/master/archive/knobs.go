package archive

import (
	"time"

	"tiercel/actors/runtime"
)

var (
	// stepTimeout is the timeout of one step. After it, the operation starts over.
	stepTimeout = runtime.NewKnob("archive.stepTimeout", 15*time.Second, time.Second)
	// maxRetires bounds the files that are deleted in one round.
	maxRetires = runtime.NewKnob("archive.maxRetires", 64, 1)
	// segmentBytes is the approximate size of the entries in one segment.
	segmentBytes = runtime.NewKnob[uint64]("archive.segmentBytes", 3<<20, 4<<10)
	// mergesPerListing is the number of merges after which the archive lists its files again, to find unreadable ones.
	// Merges postpone the checkpoint that would replace them.
	mergesPerListing = runtime.NewKnob("archive.mergesPerListing", 16, 1)
)
