package catalog

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// A published file, its rows in releases, and the versions that activation makes of it are charged once. The charge is
// in a separate row, which counts the file rows that refer to it and ends with the last one.

// sharedCharge caches a charge row until the end of the batch.
type sharedCharge struct {
	marks
	name string // the key
	row  messages.SharedChargeRow
}

func (s *sharedCharge) key() string               { return s.name }
func (s *sharedCharge) encoded(c *Catalog) string { return c.encode(&s.row) }

// chargeOf returns the shared charge with an id, or nil.
func (c *Catalog) chargeOf(id uint64) *sharedCharge {
	if s := c.charges[id]; s != nil {
		return s
	}
	prefix := idKey(prefixCharge, id)
	key, value := c.seek(prefix)
	s := &sharedCharge{name: key}
	if !strings.HasPrefix(key, prefix) || !c.decode(key, value, &s.row) {
		return nil
	}
	return s
}

// changeCharge returns a shared charge for a change.
func (c *Catalog) changeCharge(id uint64, s *sharedCharge) *messages.SharedChargeRow {
	if s == nil {
		c.halt(model.CodeCorrupt, "the shared charge %d is missing", id)
		return &messages.SharedChargeRow{}
	}
	if c.charges == nil {
		c.charges = map[uint64]*sharedCharge{}
	}
	c.charges[id] = s
	c.touch(s)
	return &s.row
}

// shareCharge moves all that a stored row is charged to a shared charge, so the tenant's usage stays the same. It
// reports whether it has changed the row, which the caller must then store or drop.
func (c *Catalog) shareCharge(e entry, tenant string, row *messages.FileRow) bool {
	bytes := quota.Charged(row).Bytes
	if bytes == 0 {
		return false
	}
	if row.SharedCharge == 0 {
		id := max(e.index<<16, c.newestCharge+1)
		for s := c.chargeOf(id); s != nil && !s.gone; s = c.chargeOf(id) { // an earlier entry has made very many
			id++
		}
		c.newestCharge, row.SharedCharge = id, id
		c.changeCharge(id, &sharedCharge{name: idKey(prefixCharge, id) + tenant}).Rows = 1
	}
	c.changeCharge(row.SharedCharge, c.chargeOf(row.SharedCharge)).Bytes += bytes
	row.ChargedBytes, row.ChargedMetaBytes = 0, 0
	return true
}

// countShares updates the shared charges when row replaces old, and returns the bytes that this frees. Either may be
// nil.
func (c *Catalog) countShares(row, old *messages.FileRow) (freed int64) {
	if id := row.GetSharedCharge(); id != 0 {
		s := c.chargeOf(id)
		if c.changeCharge(id, s).Rows++; s != nil && s.gone { // a link keeps the file that it has just replaced
			s.gone, freed = false, -s.row.Bytes
		}
	}
	id := old.GetSharedCharge()
	if id == 0 {
		return freed
	}
	s := c.chargeOf(id)
	charge := c.changeCharge(id, s)
	if charge.Rows--; charge.Rows > 0 {
		return freed
	}
	s.gone = true
	c.remove(s.name)
	return freed + charge.Bytes
}

// charged returns what the removal of a row frees: its own charge, and a shared one that no other row names.
func (c *Catalog) charged(row *messages.FileRow) quota.Usage {
	charge := quota.Charged(row)
	if id := row.GetSharedCharge(); id != 0 {
		if s := c.chargeOf(id); s != nil && s.row.Rows == 1 {
			charge.Bytes += s.row.Bytes
		}
	}
	return charge
}
