package storage

import (
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
)

// A live record that should have another scheme than its volume has a convert row. The volume counts those records.

// MarkKey returns the key of the convert row for the key prefix of a record's reference rows.
func MarkKey(references string) string {
	return table.PrefixConvert + references[len(table.PrefixReference):]
}

// Wanted returns the scheme that a live record should have.
func (c *State) Wanted(r Record) model.Scheme {
	row := c.VolumeByID[r.Volume].Row
	if len(row.ConvertBytes) > 0 {
		value, _ := c.Value(MarkKey(r.Key("")))
		if scheme, marked := table.ParseHex(value, 4); marked {
			return model.Scheme(scheme)
		}
	}
	return row.Scheme()
}

// SetWanted changes what Wanted returns.
func (c *State) SetWanted(r Record, scheme model.Scheme) {
	v, old := c.VolumeByID[r.Volume], c.Wanted(r)
	if scheme == old {
		return
	}
	if old != v.Row.Scheme() {
		c.Remove(MarkKey(r.Key("")))
		if v.Row.ConvertBytes[uint32(old)] -= int64(r.Bytes); v.Row.ConvertBytes[uint32(old)] == 0 {
			delete(v.Row.ConvertBytes, uint32(old))
		}
	}
	if scheme != v.Row.Scheme() {
		c.Set(MarkKey(r.Key("")), table.Hex(uint64(scheme), 4))
		if v.Row.ConvertBytes == nil {
			v.Row.ConvertBytes = map[uint32]int64{}
		}
		v.Row.ConvertBytes[uint32(scheme)] += int64(r.Bytes)
	}
	c.VolumeChanged(v)
}
