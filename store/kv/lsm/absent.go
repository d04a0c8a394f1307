package lsm

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	filterBits = 1 << 20
	// maxFiltered is the number of rows at which the filter is cleared. It then fails for one new key in 16.
	maxFiltered = filterBits / 16
)

// absentKeys knows some of the keys that have no row, so that a new row mostly needs no lookup on disk.
type absentKeys struct {
	// empty has no rows. It serves ascending sequences of keys, however long they are.
	empty gaps
	// sparse has no rows but those in the filter. It serves keys in any order, such as the files of a new directory.
	sparse   gaps
	filter   [filterBits / 64]uint64 // a Bloom filter with one hash function
	filtered int
}

// has reports whether a key is known to have no row. False means "unknown": the caller must read the disk.
func (a *absentKeys) has(key string) bool {
	if _, empty := a.empty.end(key); empty {
		return true
	}
	if _, sparse := a.sparse.end(key); !sparse {
		return false
	}
	word, bit := a.bitOf(key)
	// The range was empty when it was recorded, and fill has set a bit for each row that was added to it since.
	return *word&bit == 0
}

// add records that there is no row in a range.
func (a *absentKeys) add(from, to string) {
	a.empty.add(from, to)
	a.sparse.add(from, to)
}

// fill records a new row. It splits the range in empty, which drops what lies between ascending keys (gaps.fill). The
// range in sparse stays whole, and the filter records the row instead.
func (a *absentKeys) fill(key string) {
	a.empty.fill(key)
	if _, sparse := a.sparse.end(key); !sparse {
		return
	}
	word, bit := a.bitOf(key)
	*word |= bit
	a.filtered++
	if a.filtered == maxFiltered {
		// Without the filter, the rows that it recorded would count as absent. Keep only the ranges that have no rows.
		a.sparse = gaps{sorted: slices.Clone(a.empty.sorted), clock: a.empty.clock}
		a.filtered = 0
		clear(a.filter[:])
	}
}

func (a *absentKeys) bitOf(key string) (word *uint64, bit uint64) {
	n := xxhash.Sum64String(key) % filterBits
	return &a.filter[n/64], 1 << (n % 64)
}
