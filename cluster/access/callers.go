package access

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// caller is the principal of a credential, as derived from one version of its owner.
type caller struct {
	hash       Hash          // of the token, or of the access key
	generation atomic.Uint64 // of the table that last accepted it
	model.Principal
	grants            [8]model.Grant // holds Grants if they fit, which saves a cache miss
	credential, owner *item
}

func newCaller(credential, owner *messages.AccessRow) *caller {
	c := &caller{Principal: principalOf(owner)}
	c.Credential, c.CredentialID = credential.Name, credential.Id
	c.Expires = earlierExpiry(c.Expires, expiryOf(credential))
	if len(c.Grants) > 0 {
		c.Grants = slices.Clip(append(c.grants[:0], c.Grants...))
	}
	packStrings(&c.Principal)
	return c
}

func (c *caller) expired(now time.Time) bool { return !c.Expires.IsZero() && !now.Before(c.Expires) }

// callerCache is a two-way set-associative cache of accepted credentials, shared by successive tables. With thousands
// of principals, the two tree searches that it saves would be 6 % of a small GET. A nil cache is always empty.
type callerCache [1 << 15][2]atomic.Pointer[caller]

func (cache *callerCache) set(hash Hash) *[2]atomic.Pointer[caller] {
	return &cache[int(binary.BigEndian.Uint16(hash[:]))%len(cache)]
}

// get returns nil unless the table of this generation has accepted the credential, and it has not expired since.
func (cache *callerCache) get(hash Hash, generation uint64, now time.Time) *caller {
	if cache == nil {
		return nil
	}
	set := cache.set(hash)
	for i := range set {
		c := set[i].Load()
		if c != nil && c.hash == hash && c.generation.Load() == generation && !c.expired(now) {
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
	if older := set[0].Swap(c); older != c {
		set[1].Store(older)
	}
}

// packStrings moves the strings of a principal into one allocation. A decision then reads adjacent memory, and the
// garbage collector marks fewer objects.
func packStrings(p *model.Principal) {
	fields := []*string{&p.Tenant, &p.Name, &p.Credential, (*string)(&p.Role)}
	for i := range p.Grants {
		fields = append(fields, &p.Grants[i].Prefix)
	}
	var parts []string
	for _, field := range fields {
		parts = append(parts, *field)
	}
	text := strings.Join(parts, "")
	for _, field := range fields {
		*field, text = text[:len(*field)], text[len(*field):]
	}
}
