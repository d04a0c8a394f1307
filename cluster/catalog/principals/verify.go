package principals

import (
	"maps"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// Verify checks the indexes, the usage and the totals against the rows.
func (t Table) Verify(problem func(format string, args ...any)) {
	var wanted, indexed table.Multiset
	totals := t.Totals()
	digest := uint64(0)
	sums := charges{}
	counted := charges{}
	table.Access.Scan(t.c, "", "", func(key string, row *messages.AccessRow) bool {
		if key != access.RowKey(row) || row.Version == 0 || row.Version > totals.Version {
			problem("the access row %q has a wrong name or version", key)
		}
		for _, index := range indexKeys(row) {
			wanted.Add(index, key)
		}
		digest += access.RowDigest(row)
		sums.add(row, 1)
		return true
	})
	oldest := table.IDKey(byVersion, totals.Version-min(totals.Version, KeptDeletions))
	t.c.Ascend(table.PrefixAccessIndex, func(rest, value string) bool {
		key := table.PrefixAccessIndex + rest
		// A recent tombstone has no row, and is left out. One that should have been forgotten causes a mismatch.
		if !strings.HasPrefix(key, byVersion) || !strings.HasPrefix(value, tombstone) || key <= oldest {
			indexed.Add(key, value)
		}
		return true
	})
	table.AccessUsage.Scan(t.c, "", "", func(account string, row *messages.AccessUsage) bool {
		counted[account] = usage{row.Rows, row.Bytes}
		return true
	})
	if wanted != indexed || digest != totals.Digest || !maps.Equal(sums, counted) {
		problem("the indexes, the digest or the usage of the access table differ from its rows")
	}
	for account := range sums {
		if owner, owns := strings.CutPrefix(account, ofPrincipal); owns && table.Access.Get(t.c, owner) == nil {
			problem("the principal %q has credentials and no row", owner)
		}
	}
}
