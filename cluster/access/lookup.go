package access

import (
	"crypto/sha256"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidwall/btree"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Table has the credentials of a token file, or the access rows of the cluster. It never changes, and neither may the
// rows and principals that it returns. Successive tables of the cluster share all that is unchanged.
type Table struct {
	// The time of a lookup leaks nothing about a token, because an attacker cannot choose the hash of a guess.
	tokens btree.Map[string, *item] // by hash
	keys   btree.Map[string, *item] // by access key
	digest uint64

	// Of a file.
	entries []Entry
	listed  []Key

	// Of the cluster.
	rows      btree.Map[string, *item] // by RowKey
	ids       btree.Map[uint64, *item]
	suspended int
	unseal    func(*messages.AccessRow) ([]byte, error)
	lists     [messages.AccessKind_ACCESS_WEBHOOK + 1]atomic.Pointer[[]*messages.AccessRow] // caches Rows

	selfService time.Duration // the setting access.self_service_seconds

	generation           uint64 // distinguishes the tables that share the caches
	tokenCache, keyCache *callerCache
}

// Identify returns the principal of a secret, or unauthenticated.
func (t *Table) Identify(secret string, now time.Time) (*model.Principal, error) {
	hash, err := HashOf(secret)
	if err != nil {
		return nil, unauthenticated("%s", err.(*model.Error).Message)
	}
	return t.Token(hash, now)
}

// HasToken reports whether t has a token, usable or not. t may be nil.
func (t *Table) HasToken(hash Hash) (found bool) {
	if t != nil {
		_, found = t.tokens.Get(string(hash[:]))
	}
	return found
}

// HasKey is HasToken for an access key.
func (t *Table) HasKey(access string) (found bool) {
	if t != nil {
		_, found = t.keys.Get(access)
	}
	return found
}

// Token returns the principal of a token, or unauthenticated if it is unknown, expired or suspended.
func (t *Table) Token(hash Hash, now time.Time) (*model.Principal, error) {
	if c := t.tokenCache.get(hash, t.generation, now); c != nil {
		return &c.Principal, nil
	}
	it, found := t.tokens.Get(string(hash[:]))
	if !found {
		return nil, unauthenticated("the token is not known to this node; it was revoked, is of another cluster, " +
			"or is missing from this node's token file")
	}
	return t.callerOf(it, "token", t.tokenCache, hash, now)
}

// Key returns the secret key and the principal of an access key. Its errors are those of Token, and unavailable if the
// secret cannot be decrypted.
func (t *Table) Key(access string, now time.Time) (secret string, who *model.Principal, err error) {
	it, who, err := t.findKey(access, now)
	if err != nil {
		return "", nil, err
	}
	// A row has its secret encrypted. It is decrypted at the first use, and a failure is not cached.
	if it.secret.Load() == nil {
		var plain []byte
		if t.unseal != nil {
			plain, err = t.unseal(it.peek())
		}
		if err != nil || len(plain) == 0 {
			return "", nil, &model.Error{Code: model.CodeUnavailable, Op: "authenticate", Err: err,
				Message: "this node cannot decrypt the secret of the access key; try another node"}
		}
		it.secret.Store(new(string(plain)))
	}
	return *it.secret.Load(), who, nil
}

func (t *Table) findKey(access string, now time.Time) (*item, *model.Principal, error) {
	hash := sha256.Sum256([]byte(access))
	if c := t.keyCache.get(hash, t.generation, now); c != nil {
		return c.credential, &c.Principal, nil
	}
	it, found := t.keys.Get(access)
	if !found {
		return nil, nil, unauthenticated("the access key is not known to this node")
	}
	who, err := t.callerOf(it, "key", t.keyCache, hash, now)
	return it, who, err
}

// callerOf returns the principal of a usable credential, and caches it under hash.
func (t *Table) callerOf(
	it *item, kind string, cache *callerCache, hash Hash, now time.Time,
) (*model.Principal, error) {
	if it.inFile {
		who := it.who.Load()
		if end := who.Expires; !end.IsZero() && !now.Before(end) {
			return nil, expired(kind, who.Credential, end)
		}
		return who, nil
	}
	c := it.caller.Load()
	// Successive tables share the item of an unchanged credential, and so its cached caller. That is stale if the
	// principal's row was replaced, which gives the principal another item.
	if c == nil || c.expired(now) || c.owner != t.principalItem(c.Tenant, c.Name) {
		credential := it.peek()
		owner, _ := t.rows.Get(OwnerKey(credential))
		rights := owner.peek()
		if err := Usable(credential, now); err != nil {
			return nil, err
		}
		if err := Usable(rights, now); err != nil {
			return nil, err
		}
		who, err := t.holderOf(credential, rights, now)
		if err != nil {
			return nil, err
		}
		c = newCaller(who)
		c.hash = hash
		c.credential = it
		c.owner = owner
		if who.Personal == nil { // a personal credential depends on further rows, so each table checks it again
			it.caller.Store(c)
		}
	}
	cache.put(c, t.generation)
	return &c.Principal, nil
}

// holderOf returns the principal that a credential authenticates, given the row of its owner.
func (t *Table) holderOf(credential, owner *messages.AccessRow, now time.Time) (model.Principal, error) {
	who := principalOf(owner)
	who.Credential = credential.Name
	who.CredentialID = credential.Id
	who.CreatedBy = credential.CreatedBy
	who.Expires = earlierExpiry(who.Expires, expiryOf(credential))
	if credential.Personal == nil {
		return who, nil
	}
	ends, err := t.CheckPersonal(credential, now)
	who = Narrowed(&who, credential.Personal)
	who.Expires = earlierExpiry(who.Expires, ends)
	return who, err
}

func expiryOf(row *messages.AccessRow) time.Time {
	if row.ExpiresUnixMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(row.ExpiresUnixMs).UTC()
}

// Row returns a row, or nil.
func (t *Table) Row(kind messages.AccessKind, tenant, name string) *messages.AccessRow {
	return rowOf(t.rows.Get(rowKey(kind, tenant, name)))
}

// ByID returns a row, or nil.
func (t *Table) ByID(id uint64) *messages.AccessRow { return rowOf(t.ids.Get(id)) }

// KeyRow returns the row of an access key, or nil.
func (t *Table) KeyRow(access string) *messages.AccessRow { return rowOf(t.keys.Get(access)) }

// Principal returns a principal of the cluster, or nil. It may have expired.
func (t *Table) Principal(tenant, name string) *model.Principal {
	it := t.principalItem(tenant, name)
	if it == nil {
		return nil
	}
	if it.who.Load() == nil {
		who := principalOf(it.peek())
		packStrings(&who, nil)
		it.who.CompareAndSwap(nil, &who)
	}
	return it.who.Load()
}

func (t *Table) principalItem(tenant, name string) *item {
	it, _ := t.rows.Get(rowKey(messages.AccessKind_ACCESS_PRINCIPAL, tenant, name))
	return it
}

// Rows returns all rows of a kind, by tenant and name. The slice is shared. t may be nil.
func (t *Table) Rows(kind messages.AccessKind) []*messages.AccessRow {
	if t == nil {
		return nil
	}
	if cached := t.lists[kind].Load(); cached != nil {
		return *cached
	}
	rows := t.rowsBelow(KindPrefix(kind))
	t.lists[kind].Store(&rows)
	return rows
}

// TenantRows returns the rows of one tenant, by name. Unlike Rows, it caches nothing.
func (t *Table) TenantRows(kind messages.AccessKind, tenant string) []*messages.AccessRow {
	return t.rowsBelow(rowKey(kind, tenant, ""))
}

func (t *Table) rowsBelow(prefix string) (rows []*messages.AccessRow) {
	t.rows.Ascend(prefix, func(key string, it *item) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		rows = append(rows, it.peek())
		return true
	})
	return rows[:len(rows):len(rows)]
}

// Suspended returns the number of suspended rows.
func (t *Table) Suspended() int { return t.suspended }

// HasClients reports whether t has a token, a key or an issuer.
func (t *Table) HasClients() bool {
	return t.tokens.Len()+t.keys.Len()+len(t.Rows(messages.AccessKind_ACCESS_ISSUER)) > 0
}

// HasAdminEntry reports whether a token file or a root key has an unexpired credential for an admin of the cluster.
func (t *Table) HasAdminEntry(now time.Time) bool {
	isAdmin := func(e Entry) bool {
		return e.Cluster && e.Role == model.RoleAdmin && (e.Expires.IsZero() || now.Before(e.Expires))
	}
	return slices.ContainsFunc(t.entries, isAdmin) ||
		slices.ContainsFunc(t.listed, func(k Key) bool { return isAdmin(k.Entry) })
}

// HasUsableClient reports whether the cluster stores a token, a key or an issuer that is neither suspended nor expired.
// It is false for a nil table.
func (t *Table) HasUsableClient(now time.Time) bool {
	usable := func(row *messages.AccessRow) bool { return Usable(row, now) == nil }
	return slices.ContainsFunc(t.Rows(messages.AccessKind_ACCESS_TOKEN), usable) ||
		slices.ContainsFunc(t.Rows(messages.AccessKind_ACCESS_KEY), usable) ||
		slices.ContainsFunc(t.Rows(messages.AccessKind_ACCESS_ISSUER), usable)
}

// Digest is equal for tables of equal content, in any order. It is never 0. A nil table is an empty one.
func (t *Table) Digest() uint64 {
	if t == nil {
		return 1
	}
	// The lowest bit is given up to keep the result from being 0.
	return t.digest | 1
}
