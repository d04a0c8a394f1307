package access

import (
	"encoding/binary"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// caller is the principal of a credential, as derived from one version of its owner.
type caller struct {
	hash       Hash          // of the token, or of the access key
	generation atomic.Uint64 // of the table that last accepted it
	model.Principal
	credential, owner *item
}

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
		if c != nil && c.hash == hash && c.generation.Load() == generation &&
			(c.Expires.IsZero() || now.Before(c.Expires)) {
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

// packed returns a copy of a principal's row with its strings in one allocation and its grants in another. A decision
// then reads adjacent memory, and the garbage collector marks fewer objects.
func packed(row *messages.AccessRow) *messages.AccessRow {
	row = proto.CloneOf(row)
	p := row.GetPrincipal()
	fields := []*string{&row.Tenant, &row.Name, &p.Role}
	grants := make([]messages.AccessGrant, len(p.Grants))
	for i := range grants {
		proto.Merge(&grants[i], p.Grants[i])
		p.Grants[i], fields = &grants[i], append(fields, &grants[i].Prefix)
	}
	var parts []string
	for _, field := range fields {
		parts = append(parts, *field)
	}
	text := strings.Join(parts, "")
	for _, field := range fields {
		*field, text = text[:len(*field)], text[len(*field):]
	}
	return row
}
