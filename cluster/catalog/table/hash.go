package table

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"tiercel/store/kv"
)

// Multiset is the state hash: the sum, modulo 2^64 in each of two halves, of a hash of every row. A sum does not depend
// on order, and a row can be subtracted again, so a changed row costs O(1). It finds voters that have diverged; it does
// not protect against constructed collisions.
type Multiset struct{ Lo, Hi uint64 }

func (m *Multiset) Add(key, value string) {
	lo, hi := RowHash(key, value)
	m.Lo += lo
	m.Hi += hi
}

func (m *Multiset) remove(key, value string) {
	lo, hi := RowHash(key, value)
	m.Lo -= lo
	m.Hi -= hi
}

// Bytes returns the hash as 16 bytes, big endian.
func (m *Multiset) Bytes() []byte {
	out := make([]byte, 0, 16)
	out = binary.BigEndian.AppendUint64(out, m.Hi)
	return binary.BigEndian.AppendUint64(out, m.Lo)
}

// Hasher computes the state hash of rows that are in no index, such as those of a snapshot. The zero value is ready.
type Hasher struct{ sum Multiset }

// Add adds rows. It never fails.
func (h *Hasher) Add(pairs []kv.Pair) error {
	for _, p := range pairs {
		h.sum.Add(p.Key, p.Value)
	}
	return nil
}

// Matches reports whether the rows have that hash. An empty hash, as in the first snapshot, matches all rows.
func (h *Hasher) Matches(hash []byte) bool { return len(hash) == 0 || bytes.Equal(hash, h.sum.Bytes()) }

// RowHash hashes key and value separately, so that bytes cannot move from one to the other unnoticed, and combines them
// differently in each half.
func RowHash(key, value string) (lo, hi uint64) {
	const (
		odd1 = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
		odd2 = 0xc2b2ae3d27d4eb4f // a prime of xxhash
	)
	k := xxhash.Sum64String(key)
	v := xxhash.Sum64String(value)
	lo = Scramble(k*odd1 + bits.RotateLeft64(v, 31))
	hi = Scramble(v*odd2 ^ bits.RotateLeft64(k, 17))
	return lo, hi
}

// Scramble is the finaliser of MurmurHash3. Without it the sum would be linear in the hashes, and swapping the values
// of two keys would not change it.
func Scramble(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
