package fsck

import (
	"hash/maphash"
	"sync/atomic"
)

// coverage tells in constant memory whether a set of byte ranges, added in any order, fills a range without gaps and
// overlaps. A sum of lengths could not: a record that several files share would make up for one that nobody has read.
//
// Each range adds the hash of its end and subtracts that of its start, so the boundaries of adjacent ranges cancel.
// A wrong result needs a collision of 64-bit hashes. It is safe for concurrent use.
type coverage struct{ sum atomic.Uint64 }

var coverageSeed = maphash.MakeSeed()

// add records the range [start, end).
func (c *coverage) add(start, end uint64) { c.sum.Add(hashRange(start, end)) }

// isExactly reports whether the recorded ranges contain each byte of [start, end) once, and no other byte.
func (c *coverage) isExactly(start, end uint64) bool { return c.sum.Load() == hashRange(start, end) }

func hashRange(start, end uint64) uint64 {
	return maphash.Comparable(coverageSeed, end) - maphash.Comparable(coverageSeed, start)
}
