package releases

import (
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Two indexes let keep_releases work without reading all records of a directory.
const (
	byRank = "n" // all named releases, newest first
	byAge  = "o" // those that are neither kept, tagged nor the head of a branch, oldest first
)

// OrderRow is a row of table.ReleaseOrder with its name.
type OrderRow struct {
	Name string
	Row  *messages.ReleaseOrderRow
}

// OrderRows returns the index rows of a record, which may be nil.
func OrderRows(tenant, dir string, r *messages.Release) []OrderRow {
	if r == nil {
		return nil
	}
	created := uint64(r.CreatedUnixMs)
	rank := table.Hex(^r.Order, 16) + table.Hex(^created, 16) + r.Name // as in release.Sort
	rows := []OrderRow{{memberName(tenant, dir, byRank+rank), &messages.ReleaseOrderRow{Name: r.Name}}}
	if r.Keep || len(release.Refs(r)) > 0 {
		return rows
	}
	// The terminator becomes the highest character, so the order is also reversed if one name is a prefix of another.
	age := []byte(rank + "\x00")
	for i := range age {
		age[i] = ^age[i] & 0x7f // reverses the order of ASCII
	}
	return append(rows, OrderRow{
		memberName(tenant, dir, byAge+string(age)),
		&messages.ReleaseOrderRow{Name: r.Name, Rank: rank, Files: r.Files, SizeBytes: r.SizeBytes},
	})
}

// indexOrder replaces the index rows of a record. Either record may be nil.
func (c *State) indexOrder(tenant, dir string, old, r *messages.Release) {
	for _, x := range OrderRows(tenant, dir, old) {
		table.ReleaseOrder.Delete(c, x.Name)
	}
	for _, x := range OrderRows(tenant, dir, r) {
		table.ReleaseOrder.Put(c, x.Name, x.Row)
	}
}

// Surplus returns up to `most` releases that keep_releases deletes, oldest first. A limit of 0 keeps all.
func (c *State) Surplus(tenant, dir string, limit uint32, most int) (found []*messages.ReleaseOrderRow) {
	owner := c.DirRow(tenant, dir)
	lastKept := ""
	if limit == 0 || owner.GetReleases() <= limit {
		return nil
	}
	// Find the rank of the oldest among the newest `limit` releases.
	c.Ascend(table.ReleaseOrder.Prefix+memberName(tenant, dir, byRank), func(rank, _ string) bool {
		lastKept = rank
		limit--
		return limit > 0
	})
	table.ReleaseOrder.Scan(c, memberName(tenant, dir, byAge), "", func(_ string, row *messages.ReleaseOrderRow) bool {
		// A greater rank is older. Kept and tagged releases count toward the limit above, but are not in this index.
		if row.Rank > lastKept && row.Name != owner.Current {
			found = append(found, row)
		}
		return row.Rank > lastKept && len(found) < most
	})
	return found
}
