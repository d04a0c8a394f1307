package catalog

import (
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file is the account of stored bytes (docs/design.md "Space"). No rule counts bytes itself: set and remove call
// account whenever a file row or a manifest row changes.

// record identifies one record of a volume.
type record struct{ volume, offset, bytes uint64 }

func recordAt(e *messages.Extent) record {
	return record{e.GetVolume(), e.GetOffset(), e.GetRecordBytes()}
}

// key returns the key of the record's reference row for an owner, which is the key of a file or manifest row. With an
// empty owner it returns the prefix of all its reference rows.
func (r record) key(owner string) string {
	var buf [128]byte
	key := appendOrdered(appendOrdered(appendOrdered(append(buf[:0], prefixReference...), r.volume), r.offset), r.bytes)
	return string(append(key, owner...))
}

// appendOrdered appends a number in hex, after a letter for its length, so that byte order is numeric order.
func appendOrdered(buf []byte, v uint64) []byte {
	return strconv.AppendUint(append(buf, byte('A'+max(1, (bits.Len64(v)+3)/4))), v, 16)
}

// parseReference is the inverse of record.key.
func parseReference(key string) (r record, owner string, ok bool) {
	owner, ok = strings.CutPrefix(key, prefixReference)
	for _, field := range []*uint64{&r.volume, &r.offset, &r.bytes} {
		if !ok || owner == "" || owner[0] <= 'A' || int(owner[0]-'A') >= len(owner) {
			return r, "", false
		}
		end := 1 + int(owner[0]-'A')
		v, err := strconv.ParseUint(owner[1:end], 16, 64)
		*field, owner, ok = v, owner[end:], err == nil
	}
	return r, owner, ok
}

// Numbers of the protobuf fields that recordsIn reads.
const (
	fieldFileExtents     = 6
	fieldManifestExtents = 1
	fieldExtentVolume    = 1
	fieldExtentOffset    = 3
	fieldExtentBytes     = 4
)

// holdsExtents reports whether a key is that of a file row or a manifest row.
func holdsExtents(key string) bool {
	return strings.HasPrefix(key, prefixFile) || strings.HasPrefix(key, prefixManifest)
}

// recordsIn appends the records to which an encoded file or manifest row refers. It runs for every write, so it decodes
// only the fields that it needs.
func (c *Catalog) recordsIn(key, value string, to []record) []record {
	extents := protowire.Number(fieldFileExtents)
	if strings.HasPrefix(key, prefixManifest) {
		extents = fieldManifestExtents
	}
	c.scratch = append(c.scratch[:0], value...)
	intact := true
	intact = eachField(c.scratch, func(number protowire.Number, _ uint64, extent []byte) {
		if number != extents {
			return
		}
		var v [fieldExtentBytes + 1]uint64
		intact = eachField(extent, func(number protowire.Number, varint uint64, _ []byte) {
			if int(number) < len(v) {
				v[number] = varint
			}
		}) && intact
		to = append(to, record{v[fieldExtentVolume], v[fieldExtentOffset], v[fieldExtentBytes]})
	}) && intact
	if !intact {
		c.halt(model.CodeCorrupt, "row %q is damaged; restore this node from a snapshot", key)
	}
	return to
}

// eachField calls fn for each field of an encoded message, with its value if that is a varint or bytes. It reports
// whether the encoding is valid.
func eachField(value []byte, fn func(number protowire.Number, varint uint64, bytes []byte)) bool {
	for len(value) > 0 {
		number, kind, n := protowire.ConsumeTag(value)
		if n < 0 {
			return false
		}
		value = value[n:]
		var varint uint64
		var bytes []byte
		switch kind {
		case protowire.VarintType:
			varint, n = protowire.ConsumeVarint(value)
		case protowire.BytesType:
			bytes, n = protowire.ConsumeBytes(value)
		default:
			n = protowire.ConsumeFieldValue(number, kind, value)
		}
		if n < 0 {
			return false
		}
		value = value[n:]
		fn(number, varint, bytes)
	}
	return true
}

// account updates reference rows and live bytes after a row has changed. A value is "" if there is no row.
func (c *Catalog) account(key, before, after string) {
	c.records = c.recordsIn(key, before, c.records[:0])
	n := len(c.records)
	c.records = c.recordsIn(key, after, c.records)
	was, is := c.records[:n], c.records[n:]
	for _, r := range is {
		if !slices.Contains(was, r) {
			c.addReference(r, key)
		}
	}
	for _, r := range was {
		if !slices.Contains(is, r) && c.remove(r.key(key)) && !c.has(r.key("")) {
			c.addLive(r, -1)
		}
	}
}

// addReference stores a reference row, and counts the record if that is its first.
func (c *Catalog) addReference(r record, owner string) {
	v := c.volumes[r.volume]
	if v == nil || r.offset >= v.row.CommittedEnd || !c.has(r.key("")) {
		c.addLive(r, 1)
	}
	c.set(r.key(owner), "")
}

// addLive adds a record to the live bytes of its volume (sign 1), or subtracts it (sign -1).
func (c *Catalog) addLive(r record, sign int64) {
	v := c.volumes[r.volume]
	if v == nil || v.row.LiveBytes+sign*int64(r.bytes) < 0 {
		c.halt(model.CodeCorrupt, "volume %d does not count the record at %d", r.volume, r.offset)
		return
	}
	v.row.LiveBytes += sign * int64(r.bytes)
	v.row.LiveRecords += sign
	c.noteCommitted(v.row, r)
	if v.row.EmptiedAt = 0; v.row.LiveBytes == 0 {
		v.row.EmptiedAt = c.applying
	}
	c.changed(v)
}

// LiveRecords returns the live records of some volumes, each once, in the order of the volumes and their offsets. One
// call reads about `rows` rows. next is the `after` of the following call, or "" at the end.
func (c *Catalog) LiveRecords(volumes []uint64, after string, rows int) (found []*messages.NamedExtent, next string) {
	if r, _, ok := parseReference(after); ok {
		volumes = volumes[max(0, slices.Index(volumes, r.volume)):]
	} else {
		after = ""
	}
	for _, id := range volumes {
		after = max(after, record{volume: id}.key(""))
		for c.halted == nil {
			key, _ := c.seek(after)
			r, owner, ok := parseReference(key)
			if !ok || r.volume != id {
				break
			}
			if len(found) >= max(rows, 1) {
				return found, r.key("")
			}
			found, after = append(found, c.describe(r, owner)), r.key("\xff")
		}
		after = ""
	}
	return found, ""
}

// describe returns the extent of a record, and the path of its owner if that is a file row.
func (c *Catalog) describe(r record, owner string) *messages.NamedExtent {
	named := &messages.NamedExtent{}
	row, extents := c.ownerAt(owner)
	if file, isFile := row.(*messages.FileRow); isFile {
		named.Tenant, named.Path = SplitFileKey(owner[len(prefixFile):])
		named.Version = file.VersionID()
	}
	if i := slices.IndexFunc(extents, func(e *messages.Extent) bool { return recordAt(e) == r }); i >= 0 {
		named.Extent = extents[i]
	} else {
		c.halt(model.CodeCorrupt, "row %q does not refer to the record at %d of volume %d", owner, r.offset, r.volume)
	}
	return named
}

// extentRow is a file row or a manifest row.
type extentRow interface {
	proto.Message
	GetExtents() []*messages.Extent
}

// ownerAt returns a file or manifest row with its extents, which are a part of that row.
func (c *Catalog) ownerAt(key string) (extentRow, []*messages.Extent) {
	var row extentRow = &messages.FileRow{}
	if strings.HasPrefix(key, prefixManifest) {
		row = &messages.ManifestRow{}
	}
	c.get(key, row)
	return row, row.GetExtents()
}
