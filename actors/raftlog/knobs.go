package raftlog

import (
	"time"

	"tiercel/actors/runtime"
)

var (
	// The leader keeps entries for a follower that it has heard within retainFor, up to retainDistances times the
	// distance between two snapshots.
	retainFor = runtime.NewKnob("raftlog.retainFor", 10*time.Second, 100*time.Millisecond)
	// maxMessageBytes limits the entries in one Raft message.
	maxMessageBytes = runtime.NewKnob[uint64]("raftlog.maxMessageBytes", 256<<10, 1)
	// maxInflight limits the unanswered Raft messages to one follower.
	maxInflight       = runtime.NewKnob("raftlog.maxInflight", 64, 1)
	deliverChunkBytes = runtime.NewKnob("raftlog.deliverChunkBytes", 4<<20, 1)
	// deliverWindowBytes limits the entries that the catalog has received and not yet applied.
	deliverWindowBytes = runtime.NewKnob("raftlog.deliverWindowBytes", 16<<20, 4<<10)
	// chunkEntries limits one read from the write-ahead log.
	chunkEntries = runtime.NewKnob[uint64]("raftlog.chunkEntries", 1<<13, 1)
	// caughtUpEntries is how many entries a learner may lack to become a voter.
	caughtUpEntries = runtime.NewKnob[uint64]("raftlog.caughtUpEntries", 1000, 8)
	// maxFrameBytes limits the Raft messages in one RaftMessages. The largest entry fits.
	maxFrameBytes = runtime.NewKnob("raftlog.maxFrameBytes", 700<<10, 1)
	// snapshotTimeout is how long a leader waits for a follower to confirm a snapshot before Raft probes it again: the
	// reply may be lost, or the follower may have been restarted. A follower that is still fetching ignores a second
	// reference.
	snapshotTimeout = runtime.NewKnob("raftlog.snapshotTimeout", 5*time.Second, 200*time.Millisecond)
)
