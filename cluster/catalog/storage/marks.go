package storage

import (
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
)

// A live record that should have another scheme than its volume has a convert row. The volume counts those records.

// KeyIn returns the key of a record in the table of convert rows, or its key prefix in that of reference rows.
func (r Record) KeyIn(prefix string) string { return prefix + r.Key("")[len(table.PrefixReference):] }

// ParseKeyIn is the inverse of KeyIn. It ignores the rest of the key.
func ParseKeyIn(prefix, key string) (r Record, ok bool) {
	rest, found := strings.CutPrefix(key, prefix)
	r, _, ok = ParseReference(table.PrefixReference + rest)
	return r, found && ok
}

// Wanted returns the scheme that a live record should have.
func (c *State) Wanted(r Record) model.Scheme {
	row := c.VolumeByID[r.Volume].Row
	if len(row.ConvertBytes) > 0 {
		value, _ := c.Value(r.KeyIn(table.PrefixConvert))
		if scheme, marked := table.ParseHex(value, 4); marked {
			return model.Scheme(scheme)
		}
	}
	return row.Scheme()
}

// SetWanted changes what Wanted returns.
func (c *State) SetWanted(r Record, scheme model.Scheme) {
	v := c.VolumeByID[r.Volume]
	old := c.Wanted(r)
	if scheme == old {
		return
	}
	if old != v.Row.Scheme() {
		c.Remove(r.KeyIn(table.PrefixConvert))
		v.Row.ConvertBytes[uint32(old)] -= int64(r.Bytes)
		if v.Row.ConvertBytes[uint32(old)] == 0 {
			delete(v.Row.ConvertBytes, uint32(old))
		}
	}
	if scheme != v.Row.Scheme() {
		c.Set(r.KeyIn(table.PrefixConvert), table.Hex(uint64(scheme), 4))
		if v.Row.ConvertBytes == nil {
			v.Row.ConvertBytes = map[uint32]int64{}
		}
		v.Row.ConvertBytes[uint32(scheme)] += int64(r.Bytes)
	}
	c.VolumeChanged(v)
}
