package access

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"tiercel/cluster/model"
)

// caller is the principal of a credential, as derived from one version of its owner. With thousands of them, each
// pointer that a request follows misses the processor's cache, and costs 1 % of a small GET. So a caller holds its own
// strings and grants if they fit.
type caller struct {
	hash       Hash          // of the token, or of the access key
	generation atomic.Uint64 // of the table that last accepted it
	model.Principal
	text              [240]byte
	grants            [8]model.Grant
	credential, owner *item
}

func newCaller(who model.Principal) *caller {
	c := &caller{Principal: who}
	if len(c.Grants) > 0 {
		c.Grants = slices.Clip(append(c.grants[:0], c.Grants...))
	}
	packStrings(&c.Principal, c.text[:0])
	return c
}

// prefetch reads each cache line of a caller, so that the misses overlap. The result keeps the compiler from removing
// the reads.
//
//go:noinline
func (c *caller) prefetch() int {
	return int(c.hash[0]) + len(c.Role) + len(c.Credential) + len(c.SessionPolicy) +
		int(c.text[32]+c.text[96]+c.text[160]) +
		len(c.grants[0].Prefix) + len(c.grants[2].Prefix) + len(c.grants[5].Prefix) + int(c.grants[7].Actions)
}

func (c *caller) expired(now time.Time) bool { return !c.Expires.IsZero() && !now.Before(c.Expires) }

// callerCache is a two-way set-associative cache of accepted credentials, shared by successive tables. With thousands
// of principals, the two tree searches that it saves would be 6 % of a small GET. A nil cache is always empty.
type callerCache [1 << 15][2]atomic.Pointer[caller]

func (cache *callerCache) set(hash Hash) *[2]atomic.Pointer[caller] {
	return &cache[int(binary.BigEndian.Uint16(hash[:]))%len(cache)]
}

// get returns nil unless the table of this generation has accepted the credential, and it has not expired since. Each
// change of the rows makes a table with a new generation, which invalidates all entries.
func (cache *callerCache) get(hash Hash, generation uint64, now time.Time) *caller {
	if cache == nil {
		return nil
	}
	set := cache.set(hash)
	for i := range set {
		c := set[i].Load()
		if c == nil {
			continue
		}
		c.prefetch()
		if c.hash == hash && c.generation.Load() == generation && !c.expired(now) {
			return c
		}
	}
	return nil
}

func (cache *callerCache) put(c *caller, generation uint64) {
	if cache == nil {
		return
	}
	c.generation.Store(generation)
	set := cache.set(c.hash)
	// The newest entry takes the first slot and pushes the previous one to the second, unless that is the same.
	if older := set[0].Swap(c); older != c {
		set[1].Store(older)
	}
}

// packStrings moves the strings of a principal into one block, which is room if they fit. room must never change again.
// A decision then reads adjacent memory, and the garbage collector marks fewer objects.
func packStrings(p *model.Principal, room []byte) {
	fields := []*string{&p.Tenant, &p.Name, &p.Credential, (*string)(&p.Role)}
	for i := range p.Grants {
		fields = append(fields, &p.Grants[i].Prefix)
	}
	for _, field := range fields {
		room = append(room, *field...)
	}
	text := unsafe.String(unsafe.SliceData(room), len(room)) //nolint:gosec // nothing writes to room again
	for _, field := range fields {
		*field = text[:len(*field)]
		text = text[len(*field):]
	}
}
