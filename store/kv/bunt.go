package kv

import (
	"errors"
	"runtime"
	"slices"
	"strings"

	"github.com/tidwall/buntdb"
)

// buntIndex is Index over buntdb in memory. buntdb's own file and its expiry are not used: the log and the snapshots
// provide durability (docs/design.md "The log").
//
// In memory and without expiry, buntdb fails only if this file misuses it, so its errors are panics.
type buntIndex struct {
	db      *buntdb.DB
	tx      *buntdb.Tx // between Begin and End
	len     int
	indexed []string    // tables with an index over their values
	views   []*buntView // that may be open
}

// NewIndex makes an empty index in memory. The garbage collector frees it, and the ticker that buntdb keeps.
func NewIndex() Stored {
	db, err := buntdb.Open(":memory:")
	must(err)
	x := &buntIndex{db: db}
	runtime.AddCleanup(x, func(db *buntdb.DB) { _ = db.Close() }, db)
	return x
}

func must(err error) {
	if err != nil {
		panic("kv: " + err.Error())
	}
}

// Persist implements Stored. Like the next four methods it has nothing to do, because the index is only in memory.
func (*buntIndex) Persist(func() []byte) {}

// Flush implements Stored.
func (x *buntIndex) Flush() func() error { return x.Err }

// Err implements Stored.
func (*buntIndex) Err() error { return nil }

// Invalidate implements Stored.
func (*buntIndex) Invalidate() {}

// Close implements Stored.
func (*buntIndex) Close() error { return nil }

// read runs fn in the open transaction, or in a new one if none is open.
func (x *buntIndex) read(fn func(tx *buntdb.Tx)) {
	if x.tx != nil {
		fn(x.tx)
		return
	}
	tx, err := x.db.Begin(false)
	must(err)
	defer func() { must(tx.Rollback()) }()
	fn(tx)
}

// write runs fn in the open transaction, or in a new one if none is open.
func (x *buntIndex) write(fn func(tx *buntdb.Tx)) {
	if x.tx != nil {
		fn(x.tx)
		return
	}
	x.Begin()
	defer x.End()
	fn(x.tx)
}

// Begin implements Index.
func (x *buntIndex) Begin() {
	if x.tx != nil {
		panic("kv: Begin within Begin")
	}
	tx, err := x.db.Begin(true)
	must(err)
	x.tx = tx
}

// End implements Index.
func (x *buntIndex) End() {
	tx := x.tx
	if tx == nil {
		panic("kv: End without Begin")
	}
	x.tx = nil
	must(tx.Commit())
}

// Get implements Index.
func (x *buntIndex) Get(key string) (value string, ok bool) {
	x.read(func(tx *buntdb.Tx) { value, ok = get(tx, key) })
	return value, ok
}

func get(tx *buntdb.Tx, key string) (string, bool) {
	value, err := tx.Get(key)
	if errors.Is(err, buntdb.ErrNotFound) {
		return "", false
	}
	must(err)
	return value, true
}

// Set implements Index.
func (x *buntIndex) Set(key, value string) (previous string, replaced bool) {
	x.write(func(tx *buntdb.Tx) {
		var err error
		previous, replaced, err = tx.Set(key, value, nil)
		must(err)
		x.changed(key, oldRow{previous, replaced})
	})
	if !replaced {
		x.len++
	}
	return previous, replaced
}

// Delete implements Index.
func (x *buntIndex) Delete(key string) (previous string, deleted bool) {
	x.write(func(tx *buntdb.Tx) {
		var err error
		previous, err = tx.Delete(key)
		if deleted = !errors.Is(err, buntdb.ErrNotFound); deleted {
			must(err)
			x.changed(key, oldRow{previous, true})
		}
	})
	if deleted {
		x.len--
	}
	return previous, deleted
}

// Ascend implements Index. fn must not change the index.
func (x *buntIndex) Ascend(from string, fn func(key, value string) bool) {
	x.read(func(tx *buntdb.Tx) { must(tx.AscendGreaterOrEqual("", from, fn)) })
}

// Range implements Reader.
func (x *buntIndex) Range(from, to string, fn func(key, value string) bool) {
	x.Ascend(from, func(key, value string) bool { return (to == "" || key < to) && fn(key, value) })
}

// FindByValue implements Index.
func (x *buntIndex) FindByValue(table, prefix string) (key, value string, found bool) {
	// The buntdb index is named after the table. buntdb keeps it up to date from then on.
	if !slices.Contains(x.indexed, table) {
		x.write(func(tx *buntdb.Tx) { must(tx.CreateIndex(table, table+"*", buntdb.IndexBinary)) })
		x.indexed = append(x.indexed, table)
	}
	x.read(func(tx *buntdb.Tx) {
		must(tx.AscendGreaterOrEqual(table, prefix, func(k, v string) bool {
			// Values with the prefix sort first among those not below it, so only the first one needs to be tested.
			if strings.HasPrefix(v, prefix) {
				key = k
				value = v
				found = true
			}
			return false
		}))
	})
	return key, value, found
}

// Len implements Index.
func (x *buntIndex) Len() int { return x.len }

// Load implements Stored.
func (x *buntIndex) Load(pairs []Pair) {
	x.Begin()
	defer x.End()
	for i := range pairs {
		x.Set(pairs[i].Key, pairs[i].Value)
	}
}
