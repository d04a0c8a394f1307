package kv

import (
	"slices"
	"sync/atomic"

	"github.com/tidwall/btree"
	"github.com/tidwall/buntdb"
)

// buntView reads the current rows, except for keys that were written after it was made: their old rows are in the field
// before. buntdb's lock also protects that field, and makes reads wait while a batch is open.
type buntView struct {
	index  *buntIndex
	before btree.Map[string, oldRow]
	closed atomic.Bool
}

type oldRow struct {
	value   string
	existed bool
}

// Snapshot implements Index.
func (x *buntIndex) Snapshot() View {
	v := &buntView{index: x}
	x.views = append(slices.DeleteFunc(x.views, func(v *buntView) bool { return v.closed.Load() }), v)
	return v
}

// changed saves what a key held for the views that have not seen it change yet. A transaction must be open.
func (x *buntIndex) changed(key string, old oldRow) {
	for _, v := range x.views {
		if _, saved := v.before.Get(key); !saved && !v.closed.Load() {
			v.before.Set(key, old)
		}
	}
}

// read calls fn under buntdb's read lock, or panics as Try expects if the view is closed. It checks again under the
// lock, because the view may have been closed while it waited for a batch.
func (v *buntView) read(fn func(*buntdb.Tx) error) {
	open := !v.closed.Load()
	if open {
		must(v.index.db.View(func(tx *buntdb.Tx) error {
			if open = !v.closed.Load(); !open { // it no longer follows the writes
				return nil
			}
			return fn(tx)
		}))
	}
	if !open {
		panic(Failure{Err: ErrClosed})
	}
}

// Get implements Reader.
func (v *buntView) Get(key string) (value string, found bool) {
	v.read(func(tx *buntdb.Tx) error {
		if old, changed := v.before.Get(key); changed {
			value = old.value
			found = old.existed
		} else {
			value, found = get(tx, key)
		}
		return nil
	})
	return value, found
}

// Range implements Reader.
func (v *buntView) Range(from, to string, fn func(key, value string) bool) {
	more := true
	emit := func(key, value string) { more = more && (to == "" || key < to) && fn(key, value) }
	v.read(func(tx *buntdb.Tx) error {
		// Merge the current rows with the saved ones, which take precedence. A saved row that did not exist hides a
		// newer key, and a saved key without a current row was deleted since.
		old := v.before.Iter()
		hasOld := old.Seek(from)
		emitOld := func() {
			if old.Value().existed {
				emit(old.Key(), old.Value().value)
			}
			hasOld = old.Next()
		}
		err := tx.AscendGreaterOrEqual("", from, func(key, value string) bool {
			for more && hasOld && old.Key() < key {
				emitOld()
			}
			if hasOld && old.Key() == key {
				emitOld()
			} else {
				emit(key, value)
			}
			return more
		})
		for more && hasOld {
			emitOld()
		}
		return err
	})
}

// Close implements View. It takes no lock. The index stops saving rows for the view, and forgets it at the next
// Snapshot.
func (v *buntView) Close() { v.closed.Store(true) }
