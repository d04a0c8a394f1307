package runtime

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/messages"
)

// Tree lists the running actors of a node. The zero value is ready to use; any goroutine may call it.
type Tree struct {
	aliases atomic.Pointer[map[string]string]

	mu      sync.Mutex
	running map[string]runningActor // by path
}

type runningActor struct {
	mailbox  actor.Mailbox
	restarts uint64
}

// SetAliases gives actors, by path, the paths that they have on nodes of an older release. An actor receives messages
// at both, and messages to other nodes use the alias. Call it before the actors start.
func (t *Tree) SetAliases(aliases map[string]string) { t.aliases.Store(&aliases) }

// wirePath returns the alias of a path, or the path if it has none.
func (t *Tree) wirePath(path string) string {
	if aliases := t.aliases.Load(); aliases != nil {
		return cmp.Or((*aliases)[path], path)
	}
	return path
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
func (t *Tree) started(system *actor.ActorSystem, self *actor.PID, mailbox actor.Mailbox) {
	if alias := t.wirePath(self.Id); alias != self.Id {
		process, _ := system.ProcessRegistry.GetLocal(self.Id)
		system.ProcessRegistry.Add(process, alias)
	}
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

func (t *Tree) stopped(system *actor.ActorSystem, self *actor.PID) {
	if alias := t.wirePath(self.Id); alias != self.Id {
		system.ProcessRegistry.Remove(system.NewLocalPID(alias))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, self.Id)
}
