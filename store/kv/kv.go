package kv

import "strings"

// Index is an ordered map of strings, which holds the rows of the catalog. Keys are compared byte by byte. It is used
// by one goroutine at a time, except that a snapshot's pieces may be encoded elsewhere once Next has returned them.
type Index interface {
	// Get returns the value of key.
	Get(key string) (string, bool)
	// Set stores value and returns what it replaced.
	Set(key, value string) (previous string, replaced bool)
	// Delete removes key and returns what it held.
	Delete(key string) (previous string, deleted bool)
	// Ascend calls fn for each pair with from <= key, in order, until fn returns false.
	Ascend(from string, fn func(key, value string) bool)
	// Len is the number of keys.
	Len() int
	// Begin and End bracket the writes of one applied batch, which share one
	// transaction. Reads see the batch's own writes.
	Begin()
	End()
	// Snapshot begins a walk over the current state. Writes may continue, but the walk does not see them. Only one walk
	// can be open at a time.
	Snapshot() Walk
}

// Walk returns a frozen state piece by piece, so that no piece holds
// up writes.
type Walk interface {
	// Next returns the next pairs in key order, about maxBytes of them; nil at the end.
	Next(maxBytes int) []Pair
	// Close ends the walk, finished or not.
	Close()
}

// Pair is a key with its value.
type Pair struct{ Key, Value string }

// AscendOutside calls fn, until it returns false, for each pair whose key has none of the prefixes. These must be in
// order, and must not end with the byte 0xff. It reads at most one row under each prefix.
func AscendOutside(x Index, prefixes []string, fn func(key, value string) bool) {
	for from, more := "", true; more; {
		more = false
		x.Ascend(from, func(key, value string) bool {
			for len(prefixes) > 0 && key >= prefixes[0] {
				prefix := prefixes[0]
				if prefixes = prefixes[1:]; strings.HasPrefix(key, prefix) {
					last := len(prefix) - 1
					from, more = prefix[:last]+string([]byte{prefix[last] + 1}), true
					return false
				}
			}
			return fn(key, value)
		})
	}
}
