package storage

import (
	"cmp"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file is the account of stored bytes (docs/design.md "Space"). No rule counts bytes itself:
// namespace.State.Account calls AddLive when a record gets its first reference or loses its last. A reference row
// exists for each record and each file, part or manifest row that points to it.

// Record identifies one record of a volume.
type Record struct{ Volume, Offset, Bytes uint64 }

func RecordAt(e *messages.Extent) Record {
	return Record{e.GetVolume(), e.GetOffset(), e.GetRecordBytes()}
}

// LiveRecord is a record with what it adds to the content of its volume.
type LiveRecord struct {
	Record
	ContentBytes, KeyID uint64
}

// AddTo adds the record to the live totals of a volume (sign 1), or subtracts it (sign -1).
func (r LiveRecord) AddTo(row *messages.VolumeRow, sign int64) {
	row.LiveBytes += sign * int64(r.Bytes)
	row.LiveRecords += sign
	row.ContentBytes += sign * int64(r.ContentBytes)
	if r.KeyID == 0 {
		return
	}
	at, found := slices.BinarySearchFunc(row.Encrypted, r.KeyID, func(k *messages.ContentByKey, id uint64) int {
		return cmp.Compare(k.Key, id)
	})
	if !found {
		row.Encrypted = slices.Insert(row.Encrypted, at, &messages.ContentByKey{Key: r.KeyID})
	}
	row.Encrypted[at].ContentBytes += sign * int64(r.ContentBytes)
	if row.Encrypted[at].ContentBytes == 0 {
		row.Encrypted = slices.Delete(row.Encrypted, at, at+1)
	}
}

// Key returns the key of the record's reference row for an owner, which is the key of a file or manifest row. With an
// empty owner it returns the prefix of all its reference rows.
func (r Record) Key(owner string) string {
	var buf [128]byte
	key := appendOrdered(appendOrdered(appendOrdered(append(buf[:0], table.PrefixReference...), r.Volume), r.Offset),
		r.Bytes)
	return string(append(key, owner...))
}

// appendOrdered appends a number in hex, after a letter for its length, so that byte order is numeric order.
func appendOrdered(buf []byte, v uint64) []byte {
	return strconv.AppendUint(append(buf, byte('A'+max(1, (bits.Len64(v)+3)/4))), v, 16)
}

// ParseReference is the inverse of Record.Key.
func ParseReference(key string) (r Record, owner string, ok bool) {
	owner, ok = strings.CutPrefix(key, table.PrefixReference)
	for _, field := range []*uint64{&r.Volume, &r.Offset, &r.Bytes} {
		if !ok || owner == "" || owner[0] <= 'A' || int(owner[0]-'A') >= len(owner) {
			return r, "", false
		}
		end := 1 + int(owner[0]-'A')
		v, err := strconv.ParseUint(owner[1:end], 16, 64)
		*field = v
		owner = owner[end:]
		ok = err == nil
	}
	return r, owner, ok
}

// AddLive adds a record to the live bytes of its volume (sign 1), or subtracts it (sign -1).
func (c *State) AddLive(r LiveRecord, sign int64) {
	v := c.VolumeByID[r.Volume]
	if v == nil || v.Row.LiveBytes+sign*int64(r.Bytes) < 0 {
		c.Halt(model.CodeCorrupt, "volume %d does not count the record at %d", r.Volume, r.Offset)
		return
	}
	// A dead record needs no conversion, so this removes its mark.
	if sign < 0 {
		c.SetWanted(r.Record, v.Row.Scheme())
	}
	keysBefore := len(v.Row.Encrypted)
	r.AddTo(v.Row, sign)
	// This was the volume's last record with that key.
	if len(v.Row.Encrypted) < keysBefore {
		c.postponeRetirement(model.KeyID(r.KeyID))
	}
	c.noteCommitted(v.Row, r.Record)
	// EmptiedAt tells which backups may still refer to the volume: those that were pinned before it.
	if v.Row.EmptiedAt = 0; v.Row.LiveBytes == 0 {
		v.Row.EmptiedAt = c.Applying
		c.DropSuperseded(v)
	}
	c.VolumeChanged(v)
}
