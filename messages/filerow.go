package messages

import (
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const fileMetaField, attributesMetaField = 10, 6 // FileRow.meta, FileAttributes.meta

// AppendRow appends the same bytes as MarshalDeterministic. It encodes FileRow.meta itself, for the reason given at
// UnmarshalRow, and changes row temporarily: no other goroutine may read it.
func AppendRow(to []byte, row proto.Message) ([]byte, error) {
	file, _ := row.(*FileRow)
	meta, at := file.GetMeta(), len(to)
	if len(meta) == 0 {
		return deterministic.MarshalAppend(to, row)
	}
	entries := appendMeta(make([]byte, 0, 256), fileMetaField, meta)
	if entries == nil {
		return deterministic.MarshalAppend(to, row) // returns the error
	}
	file.Meta = nil
	to, err := deterministic.MarshalAppend(to, row)
	if file.Meta = meta; err != nil {
		return nil, err
	}
	for known := len(to) - len(file.unknownFields); at < known; { // fields are in the order of their numbers
		number, _, size := protowire.ConsumeField(to[at:])
		if number > fileMetaField {
			break
		}
		at += size
	}
	return slices.Insert(to, at, entries...), nil
}

// appendMeta appends the entries of a map field in the order of their names. It returns nil for invalid UTF-8.
func appendMeta(to []byte, field protowire.Number, meta map[string]string) []byte {
	entries := make([][2]string, 0, 8)
	for name, value := range meta {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			return nil
		}
		entries = append(entries, [2]string{name, value})
	}
	slices.SortFunc(entries, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	for _, e := range entries {
		size := 2 + protowire.SizeBytes(len(e[0])) + protowire.SizeBytes(len(e[1]))
		to = protowire.AppendVarint(protowire.AppendTag(to, field, protowire.BytesType), uint64(size))
		to = protowire.AppendString(protowire.AppendTag(to, 1, protowire.BytesType), e[0])
		to = protowire.AppendString(protowire.AppendTag(to, 2, protowire.BytesType), e[1])
	}
	return to
}

// CommandEncoder encodes commands for the log. The zero value is ready, and is for one goroutine.
type CommandEncoder struct {
	command Command
	kind    Command_PutFile
	put     PutFile
	file    FileAttributes
	meta    []byte
}

// Encode returns bytes that depend only on the content of c. It encodes the metadata of a PutFile itself, for the
// reason given at UnmarshalRow, and passes it to the library as unknown fields of a copy.
func (e *CommandEncoder) Encode(c *Command) ([]byte, error) {
	put := c.GetPutFile()
	if len(put.GetFile().GetMeta()) == 0 {
		return deterministic.Marshal(c)
	}
	if e.meta = appendMeta(e.meta[:0], attributesMetaField, put.File.Meta); e.meta == nil {
		return deterministic.Marshal(c) // returns the error
	}
	e.meta = append(e.meta, put.File.unknownFields...)
	e.file.CopyFrom(put.File)
	e.file.Meta, e.file.unknownFields = nil, e.meta
	e.put = PutFile{
		File: &e.file, Extents: put.Extents, Shares: put.Shares, FoundFor: put.FoundFor,
		unknownFields: put.unknownFields,
	}
	e.kind.PutFile = &e.put
	e.command = Command{
		Origin: c.Origin, Proposal: c.Proposal, Session: c.Session, Sequence: c.Sequence, LowWater: c.LowWater,
		ProposedUnixMs: c.ProposedUnixMs, IdempotencyKey: c.IdempotencyKey, Reserved: c.Reserved,
		RunningMs: c.RunningMs, Kind: &e.kind, unknownFields: c.unknownFields,
	}
	return deterministic.Marshal(&e.command)
}

// CopyFrom makes f a shallow copy of the known fields of from, which may be nil, and returns f.
func (f *FileAttributes) CopyFrom(from *FileAttributes) *FileAttributes {
	*f = FileAttributes{
		Tenant: from.GetTenant(), Path: from.GetPath(), Tier: from.GetTier(), TierAsked: from.GetTierAsked(),
		ContentType: from.GetContentType(), Meta: from.GetMeta(),
		SizeBytes: from.GetSizeBytes(), Crc32C: from.GetCrc32C(), Conditions: from.GetConditions(),
		ModifiedUnixMs: from.GetModifiedUnixMs(), LinkStamp: from.GetLinkStamp(), Lock: from.GetLock(),
	}
	return f
}

// UnmarshalRow is proto.Unmarshal, and may overwrite encoded. It decodes FileRow.meta itself, because the library
// decodes maps through reflection, which doubles the cost of reading the row of an S3 object.
func UnmarshalRow(encoded []byte, row proto.Message) error {
	file, ok := row.(*FileRow)
	if !ok {
		return proto.Unmarshal(encoded, row)
	}
	file.Reset()
	others, usual := encoded[:0], true
	for rest := encoded; len(rest) > 0; {
		number, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			return protowire.ParseError(size)
		}
		if number == fileMetaField && usual {
			usual = file.addMeta(rest[:size]) // otherwise the library gets this entry and all later ones
		}
		if number != fileMetaField || !usual {
			others = append(others, rest[:size]...)
		}
		rest = rest[size:]
	}
	return proto.UnmarshalOptions{Merge: true}.Unmarshal(others, file)
}

// addMeta adds an encoded map entry to f.Meta, if it has the form that the library writes: a key, then a value.
func (f *FileRow) addMeta(field []byte) bool {
	entry, _, ok := cutBytes(field, fileMetaField)
	key, entry, hasKey := cutBytes(entry, 1)
	value, entry, hasValue := cutBytes(entry, 2)
	if !ok || !hasKey || !hasValue || len(entry) > 0 || !utf8.Valid(key) || !utf8.Valid(value) {
		return false
	}
	if f.Meta == nil {
		f.Meta = make(map[string]string)
	}
	both := string(key) + string(value) // one allocation
	f.Meta[both[:len(key)]] = both[len(key):]
	return true
}

// cutBytes removes a length-delimited field that has a number below 16 from the start of b.
func cutBytes(b []byte, number protowire.Number) (value, rest []byte, found bool) {
	if len(b) == 0 || uint64(b[0]) != protowire.EncodeTag(number, protowire.BytesType) {
		return nil, nil, false
	}
	value, n := protowire.ConsumeBytes(b[1:])
	return value, b[1+max(n, 0):], n >= 0
}
