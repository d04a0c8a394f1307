package gateway

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/placement"
)

var (
	maxBeginItems = runtime.NewKnob("gateway.maxBeginItems", 1024, 1)
	// stepTimeout is the time after which a step is retried. Retries are safe.
	stepTimeout = runtime.NewKnob("gateway.stepTimeout", 3*time.Second, 100*time.Millisecond)
	// blockingStepTimeout is the timeout of the requests that block all writes of this gateway: OpenSession and Begin.
	blockingStepTimeout = runtime.NewKnob("gateway.blockingStepTimeout", 500*time.Millisecond, 20*time.Millisecond)
	// appendTimeout is how long an append may make no progress before it tries another volume. It is slightly longer
	// than the primary's timeout for its followers.
	appendTimeout = runtime.NewKnob("gateway.appendTimeout", 2*time.Second, runtime.LeastProgressTimeout)
	// maxBulkBytes limits the body bytes in one message to a volume.
	maxBulkBytes = runtime.NewKnob("gateway.maxBulkBytes", 16<<20, 1)
	// maxCommitBytes limits the command bytes in one message to the master.
	maxCommitBytes = runtime.NewKnob("gateway.maxCommitBytes", 600<<10, 1)
	retryPause     = runtime.NewKnob("gateway.retryPause", 20*time.Millisecond, 5*time.Millisecond)
	// flowBytes limits the content in flight of each flow. The last write or batch may exceed it.
	flowBytes = runtime.NewKnob("gateway.flowBytes", 32<<20, 1<<10)
	// largeBytes is the size above which a write is large.
	largeBytes = runtime.NewKnob[uint64]("gateway.largeBytes", placement.LargeWriteBytes, 500)
	// stageDelay is how long a stored part may wait for the next ones. It must be below the master's lease of a volume
	// in use, because the part is not reported meanwhile.
	stageDelay = runtime.NewKnob("gateway.stageDelay", time.Second, time.Millisecond)
	// maxStagedParts limits the parts of an upload in one command.
	maxStagedParts = runtime.NewKnob("gateway.maxStagedParts", 64, 1)
	// reportUseEvery must be well below the master's lease of a volume in use.
	reportUseEvery = runtime.NewKnob("gateway.reportUseEvery", 300*time.Millisecond, 100*time.Millisecond)
	// maxNamedPins limits the pins of a reply. The last one stands for all others.
	maxNamedPins  = runtime.NewKnob("gateway.maxNamedPins", 64, 1)
	maxReadsBatch = runtime.NewKnob("gateway.maxReadsBatch", 512, 1)
	// uncheckedAfter is how long the master must be missing before reads are served without confirmation by a quorum.
	uncheckedAfter = runtime.NewKnob("gateway.uncheckedAfter", time.Second, 10*time.Millisecond)
	// maxPolls limits the polls in flight, and pollGap is the least time after which another one joins them.
	maxPolls = runtime.NewKnob("gateway.maxPolls", 32, 1)
	pollGap  = runtime.NewKnob("gateway.pollGap", time.Millisecond, time.Microsecond)
	// pollTimeout is how long a poll waits for a majority that is overdue, before the master is asked for one.
	pollTimeout = runtime.NewKnob("gateway.pollTimeout", 50*time.Millisecond, time.Microsecond)
	// followerTimeout is how long reads wait for a follower's catalog before the master's is asked.
	followerTimeout = runtime.NewKnob("gateway.followerTimeout", 50*time.Millisecond, time.Microsecond)
	// nearTimeout is how fast the catalog of another follower must answer a probe. Asking it costs a second round trip.
	nearTimeout = runtime.NewKnob("gateway.nearTimeout", 10*time.Millisecond, time.Millisecond)
	// probeEvery is the least time between two probes of a local catalog that has failed to answer.
	probeEvery = runtime.NewKnob("gateway.probeEvery", time.Second, 10*time.Millisecond)
)
