package namespace

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Numbers of the protobuf fields that recordsIn reads.
const (
	fieldFileExtents     = 6
	fieldManifestExtents = 1
	fieldExtentVolume    = 1
	fieldExtentOffset    = 3
	fieldExtentBytes     = 4
	fieldExtentBody      = 5
	fieldExtentEncoding  = 7
	fieldEncodingContent = 1
	fieldEncodingKey     = 3
)

// HoldsExtents reports whether a key is that of a file, a part or a manifest row.
func HoldsExtents(key string) bool {
	return strings.HasPrefix(key, table.PrefixFile) || strings.HasPrefix(key, table.PrefixManifest) ||
		strings.HasPrefix(key, table.PrefixPart)
}

// recordsIn appends the records to which an encoded file or manifest row refers. It runs for every write, so it decodes
// only the fields that it needs.
func (c *State) recordsIn(key, value string, to []storage.LiveRecord) []storage.LiveRecord {
	extents := protowire.Number(fieldFileExtents)
	if strings.HasPrefix(key, table.PrefixManifest) {
		extents = fieldManifestExtents
	}
	c.Scratch = append(c.Scratch[:0], value...)
	intact := true
	intact = table.EachField(c.Scratch, func(number protowire.Number, _ uint64, extent []byte) {
		if number != extents {
			return
		}
		r, ok := decodeRecord(extent)
		to = append(to, r)
		intact = intact && ok
	}) && intact
	if !intact {
		c.Halt(model.CodeCorrupt, "row %q is damaged; restore this node from a snapshot", key)
	}
	return to
}

// decodeRecord returns the record of an encoded Extent, and whether that is intact.
func decodeRecord(extent []byte) (r storage.LiveRecord, intact bool) {
	var v [fieldExtentBody + 1]uint64
	var encoding []byte
	intact = table.EachField(extent, func(number protowire.Number, value uint64, bytes []byte) {
		if int(number) < len(v) {
			v[number] = value
		} else if number == fieldExtentEncoding {
			encoding = bytes
		}
	})
	r.Record = storage.Record{Volume: v[fieldExtentVolume], Offset: v[fieldExtentOffset], Bytes: v[fieldExtentBytes]}
	r.ContentBytes = v[fieldExtentBody]
	intact = intact && table.EachField(encoding, func(number protowire.Number, value uint64, _ []byte) {
		switch number {
		case fieldEncodingContent:
			r.ContentBytes = value
		case fieldEncodingKey:
			r.KeyID = value
		}
	})
	return r, intact
}

// Account updates reference rows and live bytes after a row has changed. A value is "" if there is no row.
func (c *State) Account(key, before, after string) {
	c.records = c.recordsIn(key, before, c.records[:0])
	n := len(c.records)
	c.records = c.recordsIn(key, after, c.records)
	was := c.records[:n]
	is := c.records[n:]
	for _, r := range is {
		if !hasRecord(was, r) {
			c.addReference(r, key)
		}
	}
	for _, r := range was {
		// Remove returns false the second time for a record that the row had twice, which is counted only once.
		if hasRecord(is, r) || !c.Remove(r.Key(key)) || c.staysLive(r.Record) {
			continue
		}
		// The record is dead once its last reference is gone. Otherwise it stays, and its erasure scheme is reviewed.
		if !c.Has(r.Key("")) {
			c.AddLive(r, -1)
		} else if c.codable(key, r.Record, len(was)) { // the other references may agree now
			c.queue(r.Record)
		}
	}
	c.changeOwner(key, c.manifestIn(before, was), c.manifestIn(after, is))
	c.queueAdded(key, was, is)
}

func hasRecord(records []storage.LiveRecord, r storage.LiveRecord) bool {
	return slices.ContainsFunc(records, func(other storage.LiveRecord) bool { return other.Record == r.Record })
}

// staysLive reports whether a record only changes its owner, so that its other references need not be searched.
func (c *State) staysLive(r storage.Record) bool {
	return slices.ContainsFunc(c.moving, func(e *messages.Extent) bool { return storage.RecordAt(e) == r })
}

// addReference stores a reference row, and counts the record if that is its first.
func (c *State) addReference(r storage.LiveRecord, owner string) {
	v := c.VolumeByID[r.Volume]
	// A record beyond the committed end is new, which saves the search for references. AddLive halts for an unknown
	// volume.
	if !c.staysLive(r.Record) && (v == nil || r.Offset >= v.Row.CommittedEnd || !c.Has(r.Key(""))) {
		c.AddLive(r, 1)
	}
	c.Set(r.Key(owner), "")
}

// LiveRecords returns the live records of some volumes, each once, in the order of the volumes and their offsets. One
// call reads about `rows` rows. next is the `after` of the following call, or "" at the end.
func (c *State) LiveRecords(volumes []uint64, after string, rows int) (found []*messages.NamedExtent, next string) {
	return c.recordsOf(table.PrefixReference, volumes, after, rows)
}

// MarkedRecords is LiveRecords for the records that should have another scheme.
func (c *State) MarkedRecords(volumes []uint64, after string, rows int) (found []*messages.NamedExtent, next string) {
	return c.recordsOf(table.PrefixConvert, volumes, after, rows)
}

// recordsOf is LiveRecords for the records that have a row in the table with a prefix.
func (c *State) recordsOf(
	prefix string, volumes []uint64, after string, rows int,
) (found []*messages.NamedExtent, next string) {
	if r, ok := storage.ParseKeyIn(prefix, after); ok {
		volumes = volumes[max(0, slices.Index(volumes, r.Volume)):]
	} else {
		after = ""
	}
	for _, id := range volumes {
		after = max(after, storage.Record{Volume: id}.KeyIn(prefix))
		for c.Halted == nil {
			key, _ := c.Seek(after)
			r, ok := storage.ParseKeyIn(prefix, key)
			if !ok || r.Volume != id {
				break
			}
			if len(found) >= max(rows, 1) {
				return found, r.KeyIn(prefix)
			}
			// The row of a mark names no owner, so the record's first reference supplies one.
			if prefix != table.PrefixReference {
				key, _ = c.First(r.Key(""))
			}
			named := c.describe(r, strings.TrimPrefix(key, r.Key("")))
			named.Erasure = uint32(c.Wanted(r))
			found = append(found, named)
			// Skip the other references to the same record.
			after = r.KeyIn(prefix) + "\xff"
		}
		after = ""
	}
	return found, ""
}

// describe returns the extent of a record, and the path of its owner if that is a file row.
func (c *State) describe(r storage.Record, owner string) *messages.NamedExtent {
	named := &messages.NamedExtent{}
	row, extents := c.ownerAt(owner)
	if name, isPart := strings.CutPrefix(owner, table.PrefixPart); isPart {
		tenant, ref := ParseMultipart(name)
		named.Tenant = tenant
		named.Path = ref.Label()
	} else if file, isFile := row.(*messages.FileRow); isFile {
		named.Tenant, named.Path = SplitFileKey(owner[len(table.PrefixFile):])
		named.Version = file.VersionID()
	}
	if i := slices.IndexFunc(extents, func(e *messages.Extent) bool { return storage.RecordAt(e) == r }); i >= 0 {
		named.Extent = extents[i]
	} else {
		c.Halt(model.CodeCorrupt, "row %q does not refer to the record at %d of volume %d", owner, r.Offset, r.Volume)
	}
	return named
}

// extentRow is a file row or a manifest row.
type extentRow interface {
	proto.Message
	GetExtents() []*messages.Extent
}

// ownerAt returns a file or manifest row with its extents, which are a part of that row.
func (c *State) ownerAt(key string) (extentRow, []*messages.Extent) {
	var row extentRow = &messages.FileRow{}
	if strings.HasPrefix(key, table.PrefixManifest) {
		row = &messages.ManifestRow{}
	}
	c.Get(key, row)
	return row, row.GetExtents()
}

// maxRowsPerMove bounds the rows that one MoveRecord writes.
const maxRowsPerMove = 256

// MoveRecord points the references to a record at its new copy. Files keep their versions, times and checksums. A
// record without references is no error: its files were deleted while it was copied.
func (c *State) MoveRecord(move *messages.MoveRecord) *messages.CommandResult {
	from := storage.RecordAt(move.GetFrom())
	v := c.VolumeByID[from.Volume]
	// Compaction moves records out of a retiring volume. A conversion to another scheme does not retire it.
	if v == nil || (v.Row.State != messages.VolumeState_RETIRING && !c.changesScheme(move)) {
		return refusal.New("not_retiring", "volume", refusal.Decimal(from.Volume))
	}
	if _, refused := c.CheckExtents([]*messages.Extent{move.To}, v.Row.Tier); refused != nil {
		return refused
	}
	result := c.moveReferences(from, move.To, v.Row.Tier, false)
	if result.Code == "" {
		c.CountMerges(v.Row, c.VolumeByID[move.To.Volume])
	}
	return result
}

// moveReferences points some references to a record at another one, which must have the same body unless it is
// recoded. The result's id is 1 if references are left.
func (c *State) moveReferences(
	from storage.Record, to *messages.Extent, tier uint32, recoded bool,
) *messages.CommandResult {
	for range maxRowsPerMove {
		key, _ := c.Seek(from.Key(""))
		r, owner, ok := storage.ParseReference(key)
		if !ok || r != from {
			// No reference is left. Each Amend below removes one, so the same seek finds the next.
			return &messages.CommandResult{Tier: tier}
		}
		row, extents := c.ownerAt(owner)
		for i, e := range extents {
			if storage.RecordAt(e) != from {
				continue
			}
			if !recoded && (e.BodyBytes != to.BodyBytes || e.Encoding.Model() != to.Encoding.Model()) {
				return refusal.New("size_mismatch", "size_bytes", refusal.Decimal(e.BodyBytes),
					"held_bytes", refusal.Decimal(to.BodyBytes))
			}
			extents[i] = to
		}
		c.Amend(owner, row)
	}
	return &messages.CommandResult{Tier: tier, Id: 1}
}

// changesScheme reports whether a move from a known volume leads to a volume with another scheme.
func (c *State) changesScheme(move *messages.MoveRecord) bool {
	to := c.VolumeByID[move.GetTo().GetVolume()]
	return to != nil && to.Row.Scheme() != c.schemeOf(storage.RecordAt(move.From))
}
