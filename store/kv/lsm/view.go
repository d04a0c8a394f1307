package lsm

import (
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"tiercel/store/kv"
)

// view implements kv.View. It keeps no iterator between its reads, which would keep replaced files on disk.
type view struct {
	x        *index
	mu       sync.RWMutex     // Close waits for the reads in progress
	snapshot *pebble.Snapshot // nil after Close
}

// views are those of an index that are open. Pebble cannot be closed before them.
type views struct {
	mu   sync.Mutex
	open map[*view]bool
	// unused are the snapshots of closed views. One goroutine frees them, because Pebble waits there for a write to its
	// manifest, which may wait for a full disk. Meanwhile throttle limits the batches, and with them this list.
	unused  []*pebble.Snapshot
	freeing sync.WaitGroup
}

// Snapshot implements kv.Index.
func (x *index) Snapshot() kv.View {
	x.views.mu.Lock()
	defer x.views.mu.Unlock()
	x.check(nil)
	v := &view{x: x, snapshot: x.db.NewSnapshot()}
	x.views.open[v] = true
	return v
}

func (all *views) close() {
	all.mu.Lock()
	open := slices.Collect(maps.Keys(all.open))
	all.mu.Unlock()
	for _, v := range open {
		v.Close()
	}
	all.freeing.Wait()
}

// retire takes the snapshot of a view that is being closed.
func (all *views) retire(v *view) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.open, v)
	if all.unused = append(all.unused, v.snapshot); len(all.unused) == 1 {
		all.freeing.Go(all.free)
	}
}

func (all *views) free() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for len(all.unused) > 0 {
		snapshot := all.unused[0]
		all.mu.Unlock()
		_ = snapshot.Close() // never fails
		all.mu.Lock()
		all.unused = all.unused[1:]
	}
}

// reader returns the snapshot. The caller holds the read lock.
func (v *view) reader() pebble.Reader {
	if v.x.check(nil); v.snapshot == nil {
		v.x.check(kv.ErrClosed)
	}
	return v.snapshot
}

// Get implements kv.Reader.
func (v *view) Get(key string) (string, bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.x.read(v.reader(), []byte(rowSpace+key))
}

// Range implements kv.Reader. Unlike that of the index, it steps over each tombstone in the range.
func (v *view) Range(from, to string, fn func(key, value string) bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	bounds := pebble.IterOptions{LowerBound: []byte(rowSpace + from), UpperBound: rowBounds.UpperBound}
	if to != "" {
		bounds.UpperBound = []byte(rowSpace + max(from, to))
	}
	it := v.x.newIter(v.reader(), &bounds)
	defer it.Close() // its error is that of Error
	for found := it.First(); found && fn(v.x.pairAt(it)); {
		found = it.Next()
	}
	v.x.check(it.Error())
}

// Close implements kv.View.
func (v *view) Close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.snapshot != nil {
		v.x.views.retire(v)
		v.snapshot = nil
	}
}
