package lsm

import (
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
)

// rowBounds covers all rows. stateKey is the first key after those with the prefix rowSpace.
var rowBounds = pebble.IterOptions{LowerBound: []byte(rowSpace), UpperBound: []byte(stateKey)}

// pairAt returns the row at a valid iterator. Key and value share one allocation.
func (x *index) pairAt(it *pebble.Iterator) (key, value string) {
	stored, err := it.ValueAndErr()
	x.check(err)
	name := it.Key()[len(rowSpace):]
	both := string(name) + string(stored)
	return both[:len(name)], both[len(name):]
}

// Ascend implements kv.Index. fn must not change the index.
func (x *index) Ascend(from string, fn func(key, value string) bool) {
	x.ascend(x.table(from), from, fn)
}

// ascend is Ascend with the cursor of a table, or with a new iterator for table -1. It seeks past known gaps, and
// records those that it finds.
func (x *index) ascend(table int, from string, fn func(key, value string) bool) {
	it := x.iterator(table)
	defer x.park(table, it)
	key := ""
	value := ""
	steps := 0
	for first := true; ; first = false {
		// from is needed only to look up a gap, so a scan without gaps saves this allocation for each row.
		if !first && len(x.gaps.sorted) > 0 {
			from = key + "\x00"
		}
		var found bool
		to, inGap := x.gaps.end(from)
		if first || inGap {
			found = it.SeekGE(x.encode(to))
		} else {
			found = it.Next()
		}
		if !found {
			x.check(it.Error())
			return // the small tables sort last and have few tombstones, so there is no gap to remember
		}
		previous := key
		before := steps
		key, value = x.pairAt(it)
		// Many internal steps for one row mean that the iterator has crossed tombstones. A known gap is extended up to
		// the row that follows it.
		if steps = it.Stats().ForwardStepCount[pebble.InternalIterCall]; inGap || steps-before >= minGapSteps {
			if !first {
				from = previous + "\x00"
			}
			x.gaps.add(from, key)
		}
		if !fn(key, value) {
			return
		}
	}
}

// Range implements kv.Reader.
func (x *index) Range(from, to string, fn func(key, value string) bool) {
	// A table is a key prefix. It overlaps the range if it begins within it, or if from lies within the table. An empty
	// to means no upper bound.
	overlaps := func(table string) bool { return table < to && (table >= from || strings.HasPrefix(from, table)) }
	// A range that touches no table on disk is served from memory.
	if to != "" && !slices.ContainsFunc(x.opt.Tables, overlaps) {
		x.small.Range(from, to, fn)
		return
	}
	x.Ascend(from, func(key, value string) bool { return (to == "" || key < to) && fn(key, value) })
}

// iterator takes the cursor of a table, or opens an iterator. Table -1 has no cursor.
func (x *index) iterator(table int) (it *pebble.Iterator) {
	reader := x.reader()
	if table >= 0 && x.cursors[table] != nil {
		it = x.cursors[table]
		x.cursors[table] = nil
		it.SetOptions(&rowBounds) // shows the newest writes of the batch
		it.ResetStats()
		return it
	}
	return x.newIter(reader, &rowBounds)
}

// newIter opens an iterator, which the caller must close.
func (x *index) newIter(from pebble.Reader, bounds *pebble.IterOptions) *pebble.Iterator {
	it, err := from.NewIter(bounds)
	if err != nil { // check(nil) can fail too, and would leak the iterator
		x.check(err)
	}
	return it
}

// park keeps an iterator as the cursor of a table until the batch ends, or closes it.
func (x *index) park(table int, it *pebble.Iterator) {
	// The place is taken if the callback of this scan has scanned the same table, and parked its own iterator.
	if table >= 0 && x.batch != nil && x.cursors[table] == nil {
		x.cursors[table] = it
		return
	}
	_ = it.Close() // its error is that of Error
}

func (x *index) closeCursors() {
	for table, it := range x.cursors {
		if x.cursors[table] = nil; it != nil {
			_ = it.Close() // its error is that of Error
		}
	}
}
