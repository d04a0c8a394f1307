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
	ctx, cancel := s.env.Timeout(ctx, actorTimeout)
	defer cancel()
	if answer, err := s.node.Edge().Ask(ctx, to, messages.WithHeader(request)); err == nil {
		reply, _ = answer.(R)
	}
	return reply
}

// poll calls done until it returns true or ctx ends, and returns its last result.
func (s *serving) poll(ctx context.Context, done func() bool) bool {
	for !done() {
		if !s.env.Sleep(ctx, pollEvery) {
			return false
		}
	}
	return true
}
