package live

import (
	"sync"

	"github.com/asynkron/protoactor-go/actor"
)

// watches tracks which local actors watch remote ones. Protoactor's own table loses a Watch that races with the end of
// a connection.
type watches struct {
	mu        sync.Mutex
	byAddress map[string]map[watchKey]struct{}
}

// watchKey names a watch by the two paths.
type watchKey struct{ watcher, watchee string }

// watch registers a watch and sends it to the other node. If the connection is down or breaks meanwhile, the watcher
// gets Terminated immediately.
func (n *Node) watch(watchee, watcher *actor.PID) {
	address := watchee.Address
	key := watchKey{watcher.Id, watchee.Id}
	l := n.link(address)
	lost := l.lost.Load()
	n.watches.mu.Lock()
	if n.watches.byAddress == nil {
		n.watches.byAddress = make(map[string]map[watchKey]struct{})
	}
	if n.watches.byAddress[address] == nil {
		n.watches.byAddress[address] = make(map[watchKey]struct{})
	}
	n.watches.byAddress[address][key] = struct{}{}
	n.watches.mu.Unlock()
	if n.reach(watchee) == nil {
		n.endWatch(address, key)
		return
	}
	n.remote.SendMessage(watchee, nil, &actor.Watch{Watcher: watcher}, nil, protobufSerializer)
	// The connection was lost meanwhile, and endWatches may have run before this watch was registered.
	if l.lost.Load() != lost {
		n.endWatch(address, key)
	}
}

// endWatches sends Terminated for every watched actor at a lost address.
func (n *Node) endWatches(address string) {
	n.watches.mu.Lock()
	ended := n.watches.byAddress[address]
	delete(n.watches.byAddress, address)
	n.watches.mu.Unlock()
	for key := range ended {
		n.notifyWatcher(key, &actor.Terminated{
			Who: actor.NewPID(address, key.watchee), Why: actor.TerminatedReason_AddressTerminated,
		})
	}
}

// endWatch sends Terminated for one watch, unless it has already ended.
func (n *Node) endWatch(address string, key watchKey) {
	if n.removeWatch(address, key) {
		n.notifyWatcher(key, &actor.Terminated{
			Who: actor.NewPID(address, key.watchee), Why: actor.TerminatedReason_AddressTerminated,
		})
	}
}

// watchAnswered passes a remote node's Terminated on to the watcher.
func (n *Node) watchAnswered(watcher string, m *actor.Terminated) {
	key := watchKey{watcher, m.Who.Id}
	// Without an entry, the watch has ended already or never existed. So a peer cannot send Terminated to any actor
	// that it likes.
	if n.removeWatch(m.Who.Address, key) {
		n.notifyWatcher(key, m)
	}
}

func (n *Node) removeWatch(address string, key watchKey) bool {
	n.watches.mu.Lock()
	defer n.watches.mu.Unlock()
	set := n.watches.byAddress[address]
	_, found := set[key]
	delete(set, key)
	if found && len(set) == 0 {
		delete(n.watches.byAddress, address)
	}
	return found
}

func (n *Node) notifyWatcher(key watchKey, m *actor.Terminated) {
	if process, ok := n.system.ProcessRegistry.GetLocal(key.watcher); ok {
		process.SendSystemMessage(n.system.NewLocalPID(key.watcher), m)
	}
}
