package messages

import (
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const fileMetaField = 10 // FileRow.meta

// AppendRow appends the same bytes as MarshalDeterministic. It encodes FileRow.meta itself, for the reason given at
// UnmarshalRow, and changes row temporarily: no other goroutine may read it.
func AppendRow(to []byte, row proto.Message) ([]byte, error) {
	file, _ := row.(*FileRow)
	meta, names := file.GetMeta(), make([]string, 0, 8)
	for name, value := range meta {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			return deterministic.MarshalAppend(to, row) // returns the error
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return deterministic.MarshalAppend(to, row)
	}
	at := len(to)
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
	entries := make([]byte, 0, 256)
	slices.Sort(names)
	for _, name := range names {
		value := meta[name]
		size := 2 + protowire.SizeBytes(len(name)) + protowire.SizeBytes(len(value))
		entries = protowire.AppendTag(entries, fileMetaField, protowire.BytesType)
		entries = protowire.AppendVarint(entries, uint64(size))
		entries = protowire.AppendString(protowire.AppendTag(entries, 1, protowire.BytesType), name)
		entries = protowire.AppendString(protowire.AppendTag(entries, 2, protowire.BytesType), value)
	}
	return slices.Insert(to, at, entries...), nil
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
