package disk

import (
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/cluster/pace"
)

// Limits of all disks of a node together.
const (
	// nodeCopies limits the copies that are being settled, and those being verified. Each holds one piece in memory.
	nodeCopies = 48
	// Above nodeLagBytes of unacknowledged batches, each primary has only one batch in flight.
	nodeLagBytes = 256 << 20
	// Above nodePendingBytes of queued appends, each volume queues only leastPendingBytes. That minimum keeps a slow
	// disk from blocking the others.
	nodePendingBytes, leastPendingBytes = 512 << 20, 8 << 20
)

// Budget has the limits that all disks of a node share. It never blocks. The zero value is ready to use.
type Budget struct {
	incoming, verifies nodeRate
	used               [resources]atomic.Int64
	firstRound         atomic.Pointer[time.Time]
	trimUntil          atomic.Pointer[time.Time] // see trimMetadata
}

// The resources that a Budget counts.
const (
	usedSettles = iota
	usedVerifies
	usedRecordBytes
	usedPendingBytes
	usedLagBytes
	resources
)

// claim is one actor's part of a Budget. It is derived from the actor's state after each message, so it cannot leak.
// Actors that check a limit at the same time may each exceed it by one request.
type claim struct {
	held  [resources]int64
	ended bool
}

func (c *claim) update(b *Budget, msg any, held [resources]int64) {
	// An actor that ends gives its whole part back, and claims nothing for the messages that it still handles.
	switch msg.(type) {
	case *actor.Stopping, *actor.Restarting:
		c.ended = true
	}
	if c.ended {
		clear(held[:])
	}
	for i, n := range held {
		if n != c.held[i] {
			b.used[i].Add(n - c.held[i])
		}
	}
	c.held = held
}

// untilRound returns the time to the next regular round. All disks share its phase, so an idle process wakes once. The
// result is between half an interval and one and a half, so that a timer that fires early does not cause two rounds.
func (b *Budget) untilRound(now time.Time, every time.Duration) time.Duration {
	b.firstRound.CompareAndSwap(nil, &now)
	return every + every/2 - (now.Sub(*b.firstRound.Load())+every/2)%every
}

// nodeRate is a pace.Bucket that is safe for concurrent use.
type nodeRate struct{ bucket atomic.Pointer[pace.Bucket] }

func (r *nodeRate) take(now time.Time, rate, bytes uint64) time.Duration {
	for {
		old := r.bucket.Load()
		next := new(pace.Bucket)
		if old != nil {
			*next = *old
		}
		next.SetRate(now, rate)
		wait := next.Take(now, bytes)
		if r.bucket.CompareAndSwap(old, next) {
			return wait
		}
	}
}
