package runtime

import (
	"maps"
	"slices"
	"sync"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/messages"
)

// Tree lists the running actors of a node. The zero value is ready to use; any goroutine may call it.
type Tree struct {
	mu      sync.Mutex
	running map[string]runningActor // by path
}

type runningActor struct {
	mailbox  actor.Mailbox
	restarts uint64
}

// Describe returns the running actors, in the byte order of their paths.
func (t *Tree) Describe() (out []*messages.ActorInfo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(t.running)) {
		a := t.running[path]
		out = append(out, &messages.ActorInfo{
			Path: path, Restarts: a.restarts, Mailbox: uint64(max(0, a.mailbox.UserMessageCount())),
		})
	}
	return out
}

// started records the start or restart of an actor.
func (t *Tree) started(self *actor.PID, mailbox actor.Mailbox) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, restarted := t.running[self.Id]
	if restarted {
		a.restarts++
	} else if t.running == nil {
		t.running = make(map[string]runningActor)
	}
	t.running[self.Id] = runningActor{mailbox, a.restarts}
}

func (t *Tree) stopped(self *actor.PID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, self.Id)
}
