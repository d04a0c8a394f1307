package principals

import (
	"cmp"
	"encoding/hex"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// The indexes. A value is the access.RowKey of a row; in byVersion it may also be tombstone and the id of a deleted
// one.
const (
	byID      = table.PrefixAccessIndex + "i"
	byHash    = table.PrefixAccessIndex + "h"
	byKey     = table.PrefixAccessIndex + "k"
	byOwner   = table.PrefixAccessIndex + "p"
	byVersion = table.PrefixAccessIndex + "v"
	byRemoval = table.PrefixAccessIndex + "x"

	tombstone = "-"
)

// KeptDeletions is the number of versions for which a deletion stays in the pages. A node that has missed one gets
// another digest than the catalog's, and reads all rows again.
const KeptDeletions = 8192

const totalsName = "totals"

// Table is the access table of a catalog.
type Table struct{ c *core.State }

// Of returns the access table of a catalog.
func Of(c *core.State) Table { return Table{c} }

// Totals returns a copy of the sums over the table.
func (t Table) Totals() *messages.AccessTotals {
	return cmp.Or(table.AccessTotals.Get(t.c, totalsName), &messages.AccessTotals{})
}

// uniqueKeys returns the index keys that a row must not share with another.
func uniqueKeys(row *messages.AccessRow) []string {
	keys := []string{table.IDKey(byID, row.Id)}
	switch k := row.Kind.(type) {
	case *messages.AccessRow_Token:
		return append(keys, byHash+hex.EncodeToString(k.Token.GetSha256()))
	case *messages.AccessRow_JoinToken:
		return append(keys, byHash+hex.EncodeToString(k.JoinToken.GetSha256()))
	case *messages.AccessRow_Key:
		return append(keys, byKey+k.Key.GetAccessKey())
	}
	return keys
}

// HasID reports whether a row of any kind has an id.
func (t Table) HasID(id uint64) bool {
	_, found := t.c.Value(table.IDKey(byID, id))
	return found
}

func indexKeys(row *messages.AccessRow) []string {
	keys := append(uniqueKeys(row), table.IDKey(byVersion, row.Version))
	if owner := access.OwnerKey(row); owner != "" {
		keys = append(keys, table.IDKey(byOwner+owner+"\x00", row.Id))
	}
	if row.RemoveAtMs != 0 {
		keys = append(keys, table.IDKey(table.IDKey(byRemoval, row.RemoveAtMs), row.Id))
	}
	return keys
}

// The accounts to which rows are charged. A tenant's name or a principal's key follows the first two.
const (
	ofTenant    = "t"
	ofPrincipal = "p"
	ofTenants   = "a"
	ofCluster   = "c"
)

type usage struct{ rows, bytes int64 }

// charges are sums by account.
type charges map[string]usage

func (all charges) add(row *messages.AccessRow, sign int64) {
	accounts := []string{ofCluster}
	if row.Tenant != "" {
		accounts = []string{ofTenants, ofTenant + row.Tenant}
	}
	if owner := access.OwnerKey(row); owner != "" {
		accounts = append(accounts, ofPrincipal+owner)
	}
	size := int64(proto.Size(row) - protowire.SizeVarint(row.Version)) // a new version alone never exceeds a limit
	for _, account := range accounts {
		all[account] = usage{all[account].rows + sign, all[account].bytes + sign*size}
	}
}

// usedWith returns the usage of an account after a change.
func (t Table) usedWith(account string, more usage) usage {
	row := table.AccessUsage.Get(t.c, account)
	return usage{row.GetRows() + more.rows, row.GetBytes() + more.bytes}
}

// nextVersion takes a version, and forgets the deletion that has become too old.
func (t Table) nextVersion(totals *messages.AccessTotals) uint64 {
	totals.Version++
	if totals.Version > KeptDeletions {
		key := table.IDKey(byVersion, totals.Version-KeptDeletions)
		if value, _ := t.c.Value(key); strings.HasPrefix(value, tombstone) {
			t.c.Remove(key)
		}
	}
	return totals.Version
}

// SuspendAll suspends all credentials and issuers, in constant time. It changes no row: readers treat those with a
// version below SuspendedBelow as suspended (access.Effective).
func (t Table) SuspendAll() {
	// A table that has never had a row has nothing to suspend.
	if totals := t.Totals(); totals.Version > 0 {
		totals.SuspendedBelow = t.nextVersion(totals)
		table.AccessTotals.Put(t.c, totalsName, totals)
	}
}

// Limits of a page.
const (
	pageChanges = 1024
	pageBytes   = 256 << 10
)

// Page returns the next changes after a version.
func (t Table) Page(after uint64) *messages.AccessPage {
	totals := t.Totals()
	settings := t.c.ClusterRow.GetSettings()
	page := &messages.AccessPage{
		Totals: totals, Through: totals.Version, LeaseSeconds: settings.GetAccessLeaseSeconds(),
		SelfServiceSeconds: settings.GetAccessSelfServiceSeconds(),
	}
	if after >= totals.Version {
		return page
	}
	var keys, values []string
	end, _ := table.Successor(byVersion)
	t.c.AscendRange(table.IDKey(byVersion, after+1), end, func(key, value string) bool {
		keys = append(keys, key)
		values = append(values, value)
		return len(keys) <= pageChanges
	})
	size := 0
	for i, value := range values {
		// The scan has read one change more than fits, to learn that the page is not the last. Through then names the
		// last version on the page instead of the newest one.
		if i == pageChanges || size >= pageBytes {
			page.Through, _ = table.ParseHex(keys[i-1][len(byVersion):], 16)
			break
		}
		if id, deleted := strings.CutPrefix(value, tombstone); deleted {
			number, _ := table.ParseHex(id, 16)
			page.Deleted = append(page.Deleted, number)
		} else if row := table.Access.Get(t.c, value); row != nil {
			page.Rows = append(page.Rows, row)
			size += proto.Size(row)
		}
	}
	return page
}

// NextDue returns the key of a credential that expired long ago, or "".
func (t Table) NextDue() string {
	key, name := t.c.First(byRemoval)
	// The key has the time of removal as 16 hex digits, so the first one is the earliest. It is empty if there is none.
	if len(key) < len(byRemoval)+16 {
		return ""
	}
	if at, _ := table.ParseHex(key[len(byRemoval):][:16], 16); !t.c.Due(at) {
		return ""
	}
	return name
}

// RemoveExpired removes some of the credentials that expired long ago.
func (t Table) RemoveExpired() {
	// One credential is removed even if the entry's budget is used up, so that removal always advances.
	for i := 0; i == 0 || (i < access.MaxChangeRows && !t.c.Exhausted()); i++ {
		key := t.NextDue()
		if key == "" {
			return
		}
		p := t.newPlan()
		p.drop(key, table.Access.Get(t.c, key))
		p.dropImplicit()
		p.commit()
	}
}
