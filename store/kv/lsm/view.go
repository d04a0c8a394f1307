package lsm

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"tiercel/store/kv"
)

// view implements kv.View. It keeps no iterator between its reads, which would keep replaced files on disk.
type view struct {
	x        *index
	version  uint64
	mu       sync.RWMutex         // Close waits for the reads in progress
	snapshot *pebble.Snapshot     // nil after Close
	gaps     atomic.Pointer[gaps] // those of the index, and those that this view has found
}

// views are those of an index that are open. Pebble cannot be closed before them.
type views struct {
	mu   sync.Mutex
	open map[*view]bool
	// crossed is the start of a new gap that a view has found. The index checks it, so that later views skip it.
	crossed atomic.Pointer[string]
	// unused are the snapshots of closed views. One goroutine frees them, because Pebble waits there for a write to its
	// manifest, which may wait for a full disk. Meanwhile throttle limits the batches, and with them this list.
	unused  []*pebble.Snapshot
	freeing sync.WaitGroup
}

// Snapshot implements kv.Index.
func (x *index) Snapshot() kv.View {
	// A view's gap may have rows by now, so the index scans from its start, and records what is empty today.
	if from := x.views.crossed.Swap(nil); from != nil {
		x.ascend(-1, *from, func(string, string) bool { return false })
	}
	x.views.mu.Lock()
	defer x.views.mu.Unlock()
	x.check(nil)
	v := &view{x: x, version: x.version, snapshot: x.db.NewSnapshot()}
	// The view gets a copy: a gap that the index finds later may cover rows that the snapshot still has.
	v.gaps.Store(x.gaps.freeze())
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
	// free keeps a snapshot in the list until it is closed. So a longer list means that its goroutine is running.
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
	v.x.check(nil)
	if v.snapshot == nil {
		// This fails only the read. The index does not record ErrClosed as a failure.
		v.x.check(kv.ErrClosed)
	}
	return v.snapshot
}

// Get implements kv.Reader.
func (v *view) Get(key string) (string, bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.x.readCached(v.reader(), v.version, key)
}

// Range implements kv.Reader.
func (v *view) Range(from, to string, fn func(key, value string) bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	bounds := pebble.IterOptions{LowerBound: []byte(rowSpace + from), UpperBound: rowBounds.UpperBound}
	if to != "" {
		// max turns a reversed range into an empty one.
		bounds.UpperBound = []byte(rowSpace + max(from, to))
	}
	it := v.x.newIter(v.reader(), &bounds)
	defer it.Close() // its error is that of Error
	known := v.gaps.Load()
	steps := 0
	for found := it.SeekGE([]byte(rowSpace + known.skip(from))); ; {
		// If no row follows, the tombstones that were crossed reach up to the end of the range.
		key := to
		value := ""
		before := steps
		if found {
			key, value = v.x.pairAt(it)
		} else {
			v.x.check(it.Error())
		}
		steps = it.Stats().ForwardStepCount[pebble.InternalIterCall]
		// Many internal steps for one row mean that the iterator has crossed tombstones.
		if steps-before >= minGapSteps {
			v.addGap(from, key)
		}
		if !found || !fn(key, value) {
			return
		}
		from = key + "\x00"
		if next := known.skip(from); next != from {
			found = it.SeekGE([]byte(rowSpace + next))
		} else {
			found = it.Next()
		}
	}
}

// addGap remembers a range with many tombstones. Of two concurrent calls one may be lost, which only costs time.
func (v *view) addGap(from, to string) {
	known := v.gaps.Load()
	more := &gaps{sorted: slices.Clone(known.sorted), clock: known.clock}
	more.add(from, to)
	v.gaps.Store(more)
	v.x.views.crossed.Store(&from)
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
