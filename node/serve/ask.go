package serve

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/messages"
)

const (
	actorTimeout = time.Second
	pollEvery    = 50 * time.Millisecond
)

// askActor returns an actor's reply, or nil if none comes within actorTimeout.
func askActor[R messages.Headed](ctx context.Context, s *serving, to *actor.PID, request messages.Headed) (reply R) {
	ctx, cancel := context.WithTimeout(ctx, actorTimeout)
	defer cancel()
	if answer, err := s.node.Edge().Ask(ctx, to, messages.WithHeader(request)); err == nil {
		reply, _ = answer.(R)
	}
	return reply
}

// sleep waits for d, or until ctx ends. It reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// poll calls done until it returns true or ctx ends, and returns its last result.
func poll(ctx context.Context, done func() bool) bool {
	for !done() {
		if !sleep(ctx, pollEvery) {
			return false
		}
	}
	return true
}
