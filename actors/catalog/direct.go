package catalog

import (
	"sync"
	"sync/atomic"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
)

// Direct looks files up without a message to any actor, on a node that leads the log as its only voter. It follows
// Raft's ReadIndex protocol: take the commit index, then read a catalog that has applied it. With several voters that
// index needs a round trip, which the gateway shares among reads.
//
// The zero value is ready, and is safe for concurrent use.
type Direct struct {
	readIndex atomic.Uint64 // 0: reads need a quorum check
	shown     atomic.Uint64

	mu      sync.Mutex // held by the actor for one message, or by a reader for one lookup
	catalog *Catalog   // nil unless its state is complete
}

// SetReadIndex sets the index that a lookup must see; 0 turns direct lookups off. The log calls it.
func (d *Direct) SetReadIndex(index uint64) { d.readIndex.Store(index) }

// Shown returns the applied index of the newest direct lookup.
func (d *Direct) Shown() uint64 { return d.shown.Load() }

// Stat returns the reply that the gateway would give, or nil if the caller must send m to the gateway.
func (d *Direct) Stat(m *messages.Stat) *messages.StatReply {
	index := d.readIndex.Load()
	if index == 0 || model.CheckTenant(m.Tenant) != nil || model.CheckStoredPath(m.Path) != nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.catalog == nil || d.catalog.cat.Applied() < max(index, d.Shown()) {
		return nil
	}
	var reply *messages.StatReply
	if kv.Try(func() { reply = d.catalog.stat(m) }) != nil {
		return nil // the actor meets the same failure, and handles it
	}
	d.shown.Store(reply.Applied)
	return reply
}
