package table

import (
	"tiercel/store/kv"
)

// State reads and writes the rows of a catalog.
type State struct {
	Index        kv.Index // nil in a view
	Rows         kv.Reader
	Hash         Multiset
	Halted       error
	AppliedIndex uint64
	Applying     uint64 // index of the entry that is being applied
	// OnChange updates what upper layers derive from a row. A value is "" if there is no row.
	OnChange func(key, before, after string)

	Dirty    []CachedRow // changed in this batch
	Buf      []byte      // for encoding
	Scratch  []byte      // for decoding
	work     Work
	forecast Work
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State { return State{Index: ix, Rows: ix} }
