package access

import (
	"time"

	"tiercel/messages"
)

// Follower builds tables from the pages of the catalog. The zero value has no rows.
//
// It does not trust versions to identify a state, because a restored log uses them again. It hands out a table only if
// that has the catalog's digest, and otherwise reads all rows again.
type Follower struct {
	// Unseal decrypts the secret of a key's row.
	Unseal func(*messages.AccessRow) ([]byte, error)

	table          *Table
	shared         bool // table was handed out
	after          uint64
	suspendedBelow uint64
}

// After returns the version after which the next page must begin.
func (f *Follower) After() uint64 { return f.after }

// Apply adds a page. It returns the catalog's table as of that page, or nil if it needs another page.
func (f *Follower) Apply(page *messages.AccessPage) *Table {
	selfService := time.Duration(min(page.SelfServiceSeconds, MaxLifetimeSeconds)) * time.Second
	switch below := page.Totals.GetSuspendedBelow(); {
	case f.table == nil:
		f.table = &Table{unseal: f.Unseal, tokenCache: new(callerCache), keyCache: new(callerCache)}
		f.suspendedBelow = below
	// A suspension of all credentials rewrites no row, so no page lists them. Read all rows again.
	case f.suspendedBelow != below:
		*f = Follower{Unseal: f.Unseal}
		return nil
	// Requests read the table that was handed out without locks, so a change needs a copy.
	case f.shared && (len(page.Rows)+len(page.Deleted) > 0 || selfService != f.table.selfService):
		f.table = f.table.clone()
		f.shared = false
	}
	// A table that is still shared here has this value already, and must not be written.
	if !f.shared {
		f.table.selfService = selfService
	}
	for _, id := range page.Deleted {
		f.table.remove(f.table.ids.Get(id))
	}
	for _, row := range page.Rows {
		// The digest is that of the stored row, without the suspension, because the catalog sums those.
		f.table.put(Effective(row, f.suspendedBelow), RowDigest(row))
	}
	// The version of the totals is the catalog's newest, so a lower one means that further pages follow.
	if f.after = page.Through; f.after < page.Totals.GetVersion() {
		return nil
	}
	if f.table.digest != page.Totals.GetDigest() {
		*f = Follower{Unseal: f.Unseal}
		return nil
	}
	f.shared = true
	return f.table
}

// TableOf returns a table of rows, without checking them.
func TableOf(rows ...*messages.AccessRow) *Table {
	t := &Table{}
	for _, row := range rows {
		t.put(row, RowDigest(row))
	}
	return t
}

func (t *Table) clone() *Table {
	return &Table{
		tokens: *t.tokens.Copy(), keys: *t.keys.Copy(), rows: *t.rows.Copy(), ids: *t.ids.Copy(),
		digest: t.digest, suspended: t.suspended, unseal: t.unseal,
		generation: t.generation + 1, tokenCache: t.tokenCache, keyCache: t.keyCache,
	}
}

// put adds a row, and removes those that conflict with it. If one of them still exists, a later page has it.
func (t *Table) put(row *messages.AccessRow, digest uint64) {
	it := rowItem(row, digest)
	key := RowKey(row)
	t.remove(t.rows.Get(key))
	if row.Id != 0 {
		t.remove(t.ids.Get(row.Id))
		t.ids.Set(row.Id, it)
	}
	switch k := row.Kind.(type) {
	case *messages.AccessRow_Token:
		t.remove(t.tokens.Get(string(k.Token.GetSha256())))
		t.tokens.Set(string(k.Token.GetSha256()), it)
	case *messages.AccessRow_Key:
		t.remove(t.keys.Get(k.Key.GetAccessKey()))
		t.keys.Set(k.Key.GetAccessKey(), it)
	}
	t.rows.Set(key, it)
	t.digest += digest
	if row.Suspended {
		t.suspended++
	}
}

func (t *Table) remove(it *item, found bool) {
	if !found {
		return
	}
	row := it.peek()
	t.rows.Delete(RowKey(row))
	t.ids.Delete(row.Id)
	// For a row of another kind these keys are empty, and nothing is deleted.
	t.tokens.Delete(string(row.GetToken().GetSha256()))
	t.keys.Delete(row.GetKey().GetAccessKey())
	t.digest -= it.digest
	if row.Suspended {
		t.suspended--
	}
}

// The range of the setting access.lease_seconds.
const (
	minLeaseSeconds = 5
	maxLeaseSeconds = 7 * 24 * 3600
)

// Lease returns how long a table is valid, from the start of the read that ended with a page.
func Lease(page *messages.AccessPage) time.Duration {
	return time.Duration(min(max(page.GetLeaseSeconds(), minLeaseSeconds), maxLeaseSeconds)) * time.Second
}

// refreshesPerSecond limits the periodic reads of all nodes together, as far as the lease allows.
const refreshesPerSecond = 500

// RefreshInterval returns the time between two reads of one node. page may be nil.
func RefreshInterval(page *messages.AccessPage) time.Duration {
	return max(time.Second, min(time.Duration(page.GetNodes())*time.Second/refreshesPerSecond, Lease(page)/4))
}
