package lsm

import (
	"hash/maphash"
	"sync/atomic"
	"unsafe"
)

const (
	maxCachedRowBytes = 448  // of key and value
	rowSlotBytes      = 1280 // a slot with two such rows
	maxRowSlots       = 1 << 14
)

// rowCache is a two-way set-associative cache of lookups, shared by an index and its views. A lookup in Pebble searches
// each write buffer and level, so its cost grows with unrelated writes.
//
// A version is a number of committed batches. A row that was read at one version is valid at another if no batch after
// the older of the two has written a key of its slot.
type rowCache struct {
	seed  maphash.Seed
	slots []rowSlot
}

type rowSlot struct {
	written atomic.Uint64 // the version that the last write belongs to
	missed  atomic.Uint64 // hash of the last key that was not cached
	rows    [2]atomic.Pointer[cachedRow]
}

type cachedRow struct {
	key, value string
	found      bool
	version    uint64
	// The key and the value are here if they fit, as those of most files do. A hit then follows one pointer less, to
	// memory that is rarely in the processor's cache. The size makes a row three cache lines.
	inline [144]byte
}

// newCachedRow copies key and value, because they may be parts of large strings.
func newCachedRow(key, value string, found bool, version uint64) *cachedRow {
	r := &cachedRow{found: found, version: version}
	pair := append(append(r.inline[:0], key...), value...)
	text := unsafe.String(unsafe.SliceData(pair), len(pair)) //nolint:gosec // pair is never written again
	r.key = text[:len(key)]
	r.value = text[len(key):]
	return r
}

// newRowCache returns a cache that adds about an eighth to Pebble's, and at most about 20 MiB.
func newRowCache(cacheBytes int64) rowCache {
	return rowCache{maphash.MakeSeed(), make([]rowSlot, max(1, min(cacheBytes/8/rowSlotBytes, maxRowSlots)))}
}

func (c *rowCache) slot(key string) (_ *rowSlot, hash uint64) {
	hash = maphash.String(c.seed, key)
	return &c.slots[hash%uint64(len(c.slots))], hash
}

// invalidate records a write. It must precede the commit that creates the version, or a view of that version could get
// the old row. It removes nothing: get compares the versions.
func (c *rowCache) invalidate(key string, version uint64) {
	s, _ := c.slot(key)
	s.written.Store(version)
}

// get returns a row as of a version, and calls read if it is not cached. A row is admitted on its second consecutive
// miss, so reading many rows once evicts nothing.
func (c *rowCache) get(key string, version uint64, read func() (string, bool)) (value string, found bool) {
	s, hash := c.slot(key)
	for i := range s.rows {
		// The reader may be older than the cached row, as a view can be, or newer. No write may follow either version.
		if r := s.rows[i].Load(); r != nil && r.key == key && s.written.Load() <= min(version, r.version) {
			return r.value, r.found
		}
	}
	value, found = read()
	// The new row takes the first place of the slot, and moves the previous one to the second.
	if s.missed.Swap(hash) == hash && len(key)+len(value) <= maxCachedRowBytes {
		s.rows[1].Store(s.rows[0].Swap(newCachedRow(key, value, found, version)))
	}
	return value, found
}
