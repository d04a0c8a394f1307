package disk

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/pace"
)

var (
	maxRecordCopies = runtime.NewKnob("disk.maxRecordCopies", 128, 2)
	// recordStepTimeout frees the place of an order whose source or primary makes no progress.
	recordStepTimeout = runtime.NewKnob("disk.recordStepTimeout", 10*time.Second, runtime.LeastProgressTimeout)
	// windowMessages limits the unacknowledged messages of each volume in a pipeline. maxLagBytes limits their size.
	windowMessages = runtime.NewKnob("disk.windowMessages", 256, 1)
	// maxMergedBytes limits a message that merges queued batches.
	maxMergedBytes = runtime.NewKnob[uint64]("disk.maxMergedBytes", 256<<10, 4<<10)
	// maxLagBytes limits how far a primary writes ahead of its slowest follower.
	maxLagBytes = runtime.NewKnob[uint64]("disk.maxLagBytes", 32<<20, 1)
	// resendTimeout is how long a pipeline keeps resending one batch to a follower that responds.
	resendTimeout = runtime.NewKnob("disk.resendTimeout", 15*time.Second, time.Second)
	// checkEvery is how often disks and followers are checked for timeouts, and how often their progress is reported.
	checkEvery      = runtime.NewKnob("disk.checkEvery", runtime.ProgressEvery, 20*time.Millisecond)
	scanPageRecords = runtime.NewKnob("disk.scanPageRecords", 256, 1)
	// maxPieceBytes limits one read from the source of a copy.
	maxPieceBytes = runtime.NewKnob[uint64]("disk.maxPieceBytes", pace.MaxPieceBytes, 1<<10)
	// maxSettling limits how many copies are settled concurrently. Further orders are rejected as overloaded.
	maxSettling = runtime.NewKnob("disk.maxSettling", 8, 1)
	// pieceTimeout is how long the transfer of a piece may make no progress.
	pieceTimeout = runtime.NewKnob("disk.pieceTimeout", 2*time.Second, runtime.LeastProgressTimeout)
	// grantTimeout is the time after which bandwidth is requested again.
	grantTimeout = runtime.NewKnob("disk.grantTimeout", 3*time.Second, 300*time.Millisecond)
	// maxVerifying limits how many copies are verified for the master concurrently. Further orders are rejected as
	// overloaded.
	maxVerifying = runtime.NewKnob("disk.maxVerifying", 8, 1)
	// maxBatchBytes limits one group commit.
	maxBatchBytes = runtime.NewKnob("disk.maxBatchBytes", 16<<20, 1)
	// lazySync is how long an append of an unsynced tier may stay in memory only.
	lazySync = runtime.NewKnob("disk.lazySync", time.Second, time.Millisecond)
	// reportPage limits one page of all volumes. A request that names volumes gets all of them.
	reportPage = runtime.NewKnob("disk.reportPage", 2000, 1)
)
