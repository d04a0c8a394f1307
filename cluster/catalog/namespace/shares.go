package namespace

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// A published file, its rows in releases, and the versions that activation makes of it are charged once. The charge is
// in a separate row, which counts the file rows that refer to it and ends with the last one.

// SharedCharge caches a charge row until the end of the batch.
type SharedCharge struct {
	table.Marks
	name string // the key
	row  messages.SharedChargeRow
}

func (s *SharedCharge) Key() string                   { return s.name }
func (s *SharedCharge) Encoded(c *table.State) string { return c.Encode(&s.row) }

// chargeOf returns the shared charge with an id, or nil.
func (c *State) chargeOf(id uint64) *SharedCharge {
	// A cached charge is newer than its row. It is returned even if it has ended in this batch (Gone).
	if s := c.Charges[id]; s != nil {
		return s
	}
	prefix := table.IDKey(table.PrefixCharge, id)
	// The key ends with the tenant, which is not known here.
	key, value := c.Seek(prefix)
	s := &SharedCharge{name: key}
	if !strings.HasPrefix(key, prefix) || !c.Decode(key, value, &s.row) {
		return nil
	}
	return s
}

// changeCharge returns a shared charge for a change.
func (c *State) changeCharge(id uint64, s *SharedCharge) *messages.SharedChargeRow {
	if s == nil {
		c.Halt(model.CodeCorrupt, "the shared charge %d is missing", id)
		return &messages.SharedChargeRow{}
	}
	if c.Charges == nil {
		c.Charges = map[uint64]*SharedCharge{}
	}
	c.Charges[id] = s
	c.Touch(s)
	return &s.row
}

// ShareCharge moves all that a stored row is charged to a new shared charge, unless the row has one. The tenant's usage
// stays the same. It reports whether it has changed the row, which the caller must then store or drop.
func (c *State) ShareCharge(e core.Entry, tenant string, row *messages.FileRow) bool {
	bytes := quota.Charged(row).Bytes
	if bytes == 0 || row.SharedCharge != 0 {
		return false
	}
	// Ids come from the log index, with room for 65,536 in each entry. Further ones run into the range of later
	// entries.
	id := max(e.Index<<16, c.NewestCharge+1)
	for s := c.chargeOf(id); s != nil && !s.Gone; s = c.chargeOf(id) { // an earlier entry has made very many
		id++
	}
	c.NewestCharge = id
	row.SharedCharge = id
	charge := c.changeCharge(id, &SharedCharge{name: table.IDKey(table.PrefixCharge, id) + tenant})
	charge.Rows = 1
	charge.Bytes = bytes
	row.ChargedBytes = 0
	row.ChargedMetaBytes = 0
	return true
}

// countShares updates the shared charges when row replaces old, and returns the bytes that this frees. Either may be
// nil. It counts row first, so that a charge which both have does not end in between.
func (c *State) countShares(row, old *messages.FileRow) (freed int64) {
	if id := row.GetSharedCharge(); id != 0 {
		s := c.chargeOf(id)
		c.changeCharge(id, s).Rows++
		// The charge has just ended, and a link now stores the replaced file again to keep it as a conflict. The charge
		// returns, and its bytes count again.
		if s != nil && s.Gone {
			s.Gone = false
			freed = -s.row.Bytes
		}
	}
	id := old.GetSharedCharge()
	if id == 0 {
		return freed
	}
	s := c.chargeOf(id)
	charge := c.changeCharge(id, s)
	charge.Rows--
	if charge.Rows > 0 {
		return freed
	}
	s.Gone = true
	c.Remove(s.name)
	return freed + charge.Bytes
}

// Charged returns what the removal of a row frees: its own charge, and a shared one that no other row names.
func (c *State) Charged(row *messages.FileRow) quota.Usage {
	charge := quota.Charged(row)
	if id := row.GetSharedCharge(); id != 0 {
		if s := c.chargeOf(id); s != nil && s.row.Rows == 1 {
			charge.Bytes += s.row.Bytes
		}
	}
	return charge
}

// JoinCharge makes a new row share the charge with an id, which it creates if the row is the first. It returns a
// refusal if the row does not fit the quota. Otherwise the caller must store and Charge the row.
func (c *State) JoinCharge(tenant string, row *messages.FileRow, id uint64, freed quota.Usage) *messages.CommandResult {
	s := c.chargeOf(id)
	own := quota.Charged(row)
	first := s == nil || s.Gone
	row.SharedCharge = id
	row.ChargedBytes = 0
	row.ChargedMetaBytes = 0
	// The first row pays for content and metadata through the shared charge. Further ones pay only for large metadata.
	if !first {
		row.ChargedMetaBytes = uint64(quota.ChargeSharedMeta(row.Meta))
		own = quota.Charged(row)
	}
	refused := c.CheckQuota(tenant, own.Minus(freed))
	if refused == nil && first {
		c.changeCharge(id, &SharedCharge{name: table.IDKey(table.PrefixCharge, id) + tenant}).Bytes = own.Bytes
		c.TenantOf(tenant).Row.UsedBytes += own.Bytes
	}
	return refused
}
