package catalog

import (
	"sync/atomic"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Direct looks files up without a message to any actor, on a node that leads the log as its only voter. It reads the
// view that the actor has published after its last batch, so lookups wait neither for each other nor for the next
// batch. With several voters the read index needs a round trip, which the gateway shares among reads.
//
// The zero value is ready, and is safe for concurrent use.
type Direct struct {
	readIndex atomic.Uint64 // 0: reads need a quorum check
	shown     atomic.Uint64
	newest    atomic.Uint64 // highest index of any view so far; a restarted actor begins below it
	// applied is the highest entry that this process has applied. Unlike newest, it excludes a stored index that turns
	// out not to belong to the log, so a restarted actor always reaches it again.
	applied atomic.Uint64
	view    atomic.Pointer[sharedView]
}

// sharedView is closed by its last user.
type sharedView struct {
	*rules.View
	users      atomic.Int32
	placements placementCache
}

func (v *sharedView) release() {
	if v != nil && v.users.Add(-1) == 0 {
		v.Close()
	}
}

// publish replaces the view by that of cat, which may be nil. The actor calls it before it reports any outcome.
func (d *Direct) publish(cat *rules.Catalog) {
	var next *sharedView
	if cat != nil {
		next = &sharedView{View: cat.View()}
		next.users.Store(1)
	}
	d.view.Swap(next).release()
	if next != nil {
		raise(&d.newest, next.Applied())
	}
}

// acquire returns the published view, which the caller must release, or nil.
func (d *Direct) acquire() *sharedView {
	for {
		v := d.view.Load()
		if v == nil {
			return nil
		}
		// A view without users was replaced and is being closed. It must not be revived, so load its successor.
		if n := v.users.Load(); n > 0 && v.users.CompareAndSwap(n, n+1) {
			return v
		}
	}
}

func raise(value *atomic.Uint64, to uint64) {
	for old := value.Load(); old < to && !value.CompareAndSwap(old, to); {
		old = value.Load()
	}
}

// Reset forgets how far the catalog had come, because the node has left the log. No catalog actor may be running.
func (d *Direct) Reset() {
	d.readIndex.Store(0)
	d.newest.Store(0)
	d.applied.Store(0)
	d.shown.Store(0)
}

// SetReadIndex sets the index that a lookup must see; 0 turns direct lookups off. The log calls it.
func (d *Direct) SetReadIndex(index uint64) { d.readIndex.Store(index) }

// Shown returns the applied index of the newest direct lookup.
func (d *Direct) Shown() uint64 { return d.shown.Load() }

// Published returns the highest applied index of any view so far.
func (d *Direct) Published() uint64 {
	return max(d.newest.Load(), d.shown.Load()) // a view can be read just before newest is raised
}

// Stat returns the reply that the gateway would give, without its header, or nil if the caller must send m to the
// gateway.
func (d *Direct) Stat(m *messages.Stat) (reply *messages.StatReply) {
	index := d.readIndex.Load()
	newest := d.newest.Load()
	if index == 0 || model.CheckTenant(m.Tenant) != nil || model.CheckStoredPath(m.Path) != nil {
		return nil
	}
	v := d.acquire()
	defer v.release()
	// The view must include the read index, and all that an earlier view has shown. After a restart of the actor it may
	// not, and a reader would see the state go back.
	if v == nil || v.Applied() < max(index, newest) {
		return nil
	}
	if v.Read(func(r *rules.ViewReader) { reply = files{r}.stat(m, &v.placements) }) != nil {
		return nil // the actor meets the same failure, and handles it
	}
	// If the master is lost later, the gateway must not answer from an older index than this reply has.
	raise(&d.shown, reply.Applied)
	return reply
}
