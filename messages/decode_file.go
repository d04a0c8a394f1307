package messages

import (
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// decodeFileRow is DecodeStored for a file row, which every read of a file decodes.
//
// The library's tables and reflection take a twentieth of a small GET. So this function reads the leading fields that
// most rows have. From the first other or malformed field on, it lets the library merge the rest, which gives the same
// result. A new field of FileRow or Extent therefore needs no change here.
func decodeFileRow(data []byte, row *FileRow) error {
	*row = FileRow{}
	for len(data) > 0 {
		n := row.consumeCommonField(data)
		if n < 0 {
			merging := storedOptions
			merging.Merge = true
			return merging.Unmarshal(data, row)
		}
		data = data[n:]
	}
	return nil
}

// wireField is a field of an encoded message.
type wireField struct {
	tag    uint64 // number<<3 | wire type
	number uint64 // the value of a varint or a fixed32
	bytes  []byte // the value of a length-delimited field
}

// The low bits of wireField.tag.
const (
	asVarint  = uint64(protowire.VarintType)
	asFixed32 = uint64(protowire.Fixed32Type)
	asBytes   = uint64(protowire.BytesType)
)

// consumeField returns the first field and its length. That is negative if the field is malformed or has another type.
func consumeField(data []byte) (f wireField, n int) {
	if f.tag, n = protowire.ConsumeVarint(data); n < 0 {
		return f, n
	}
	length := -1
	switch f.tag & 7 {
	case asVarint:
		f.number, length = protowire.ConsumeVarint(data[n:])
	case asFixed32:
		var fixed uint32
		fixed, length = protowire.ConsumeFixed32(data[n:])
		f.number = uint64(fixed)
	case asBytes:
		f.bytes, length = protowire.ConsumeBytes(data[n:])
	}
	if length < 0 {
		return f, length
	}
	return f, n + length
}

// consumeCommonField sets the first field of data and returns its length, or returns -1 and changes nothing.
func (x *FileRow) consumeCommonField(data []byte) int {
	f, n := consumeField(data)
	if n < 0 {
		return -1
	}
	switch f.tag {
	case 1<<3 | asVarint:
		x.Version = f.number
	case 2<<3 | asVarint:
		x.SizeBytes = f.number
	case 3<<3 | asFixed32:
		x.Crc32C = uint32(f.number)
	case 4<<3 | asVarint:
		x.Tier = uint32(f.number)
	case 5<<3 | asVarint:
		x.ModifiedUnixMs = int64(f.number)
	case 6<<3 | asBytes:
		extent := plainExtent(f.bytes)
		if extent == nil {
			return -1
		}
		x.Extents = append(x.Extents, extent)
	case 9<<3 | asBytes:
		if !utf8.Valid(f.bytes) {
			return -1
		}
		x.ContentType = string(f.bytes)
	case 11<<3 | asVarint:
		x.TierAsked = uint32(f.number)
	case 17<<3 | asVarint:
		x.AgesFromMs = f.number
	case 25<<3 | asVarint:
		x.LoggedAt = f.number
	case 51<<3 | asVarint:
		x.ChargedBytes = f.number
	default:
		return -1
	}
	return n
}

// plainExtent decodes an extent that has only its position and checksum. It returns nil for any other.
func plainExtent(data []byte) *Extent {
	e := new(Extent)
	for len(data) > 0 {
		f, n := consumeField(data)
		if n < 0 {
			return nil
		}
		switch f.tag {
		case 1<<3 | asVarint:
			e.Volume = f.number
		case 2<<3 | asVarint:
			e.Generation = f.number
		case 3<<3 | asVarint:
			e.Offset = f.number
		case 4<<3 | asVarint:
			e.RecordBytes = f.number
		case 5<<3 | asVarint:
			e.BodyBytes = f.number
		case 6<<3 | asFixed32:
			e.HeaderCrc32C = uint32(f.number)
		default:
			return nil
		}
		data = data[n:]
	}
	return e
}
