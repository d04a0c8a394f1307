package kv

import "strings"

// Reader reads an ordered map of strings. Keys are compared byte by byte.
type Reader interface {
	// Get returns the value of key.
	Get(key string) (string, bool)
	// Range calls fn for each pair with from <= key < to, in order, until fn returns false. An empty `to` is no limit.
	// fn must not use the reader.
	Range(from, to string, fn func(key, value string) bool)
}

// Index holds the rows of the catalog. It is used by one goroutine at a time.
type Index interface {
	Reader
	// Set stores value and returns what it replaced.
	Set(key, value string) (previous string, replaced bool)
	// Delete removes key and returns what it held.
	Delete(key string) (previous string, deleted bool)
	// Ascend calls fn for each pair with from <= key, in order, until fn returns false.
	Ascend(from string, fn func(key, value string) bool)
	// FindByValue returns the first pair, by value, among those whose key begins with table and whose value begins
	// with prefix. The table must be one that the index keeps in memory. The first call builds a secondary index.
	FindByValue(table, prefix string) (key, value string, found bool)
	// Len is the number of keys.
	Len() int
	// Begin and End bracket the writes of one applied batch, which share one
	// transaction. Reads see the batch's own writes.
	Begin()
	End()
	// Snapshot returns the current state. It must be called between batches.
	Snapshot() View
}

// View is a state of an index that later writes do not change. It is safe for concurrent use, but not by a goroutine
// that has a batch open. Its reads fail as described at Try, also after it or its index was closed.
type View interface {
	Reader
	// Close frees the view. It may be called repeatedly, and waits only for the reads in progress.
	Close()
}

// Walk reads a view piece by piece.
type Walk struct {
	View
	from string
}

// Next returns the next pairs in key order, about maxBytes of them; nil at the end.
func (w *Walk) Next(maxBytes int) (pairs []Pair) {
	w.Range(w.from, "", func(key, value string) bool {
		pairs = append(pairs, Pair{key, value})
		maxBytes = maxBytes - len(key) - len(value)
		return maxBytes > 0
	})
	if pairs != nil {
		// The smallest key after the last one.
		w.from = pairs[len(pairs)-1].Key + "\x00"
	}
	return pairs
}

// Pair is a key with its value.
type Pair struct{ Key, Value string }

// Each calls fn for each pair whose key has a prefix, in order. It reads them in pages, so fn may read the index.
func Each(x Index, prefix string, fn func(key, value string)) {
	const pageBytes = 64 << 10
	var page []Pair
	// left is the unused part of a page. If some remains, the scan has reached the end of the prefix.
	for from, left := prefix, 0; left <= 0; {
		page = page[:0]
		left = pageBytes
		x.Ascend(from, func(key, value string) bool {
			if !strings.HasPrefix(key, prefix) {
				return false
			}
			page = append(page, Pair{key, value})
			left = left - len(key) - len(value)
			return left > 0
		})
		for _, p := range page {
			fn(p.Key, p.Value)
		}
		if left <= 0 {
			from = page[len(page)-1].Key + "\x00"
		}
	}
}

// AscendOutside calls fn, until it returns false, for each pair whose key has none of the prefixes. These must be in
// order, and must not end with the byte 0xff. It reads at most one row under each prefix.
func AscendOutside(x Index, prefixes []string, fn func(key, value string) bool) {
	for from, more := "", true; more; {
		more = false
		x.Ascend(from, func(key, value string) bool {
			for len(prefixes) > 0 && key >= prefixes[0] {
				prefix := prefixes[0]
				if prefixes = prefixes[1:]; strings.HasPrefix(key, prefix) {
					// Restart the scan at the first key after all those with this prefix.
					last := len(prefix) - 1
					from = prefix[:last] + string([]byte{prefix[last] + 1})
					more = true
					return false
				}
			}
			return fn(key, value)
		})
	}
}
