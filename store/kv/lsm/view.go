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
	it, err := v.reader().NewIter(&bounds)
	v.x.check(err)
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
	if v.snapshot == nil {
		return
	}
	_ = v.snapshot.Close() // never fails
	v.snapshot = nil
	v.x.views.mu.Lock()
	defer v.x.views.mu.Unlock()
	delete(v.x.views.open, v)
}
