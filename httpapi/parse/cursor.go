package parse

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"strings"
	"unicode/utf8"

	"tiercel/cluster/model"
)

// maxTenantPlace is the room for what a listing adds to the path in a position: a tenant, a release id, or a time and a
// version.
const maxTenantPlace = 128

// Castagnoli is the table of CRC-32C. Package batch uses it, too.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A cursor is the position at which a listing resumes. It is opaque to clients: unpadded base64url of a crc32c (4
// bytes, big-endian) and the position. The checksum also covers the listing's tenant, prefix and delimiter, so a
// truncated cursor or one from another listing is rejected instead of returning a wrong page.

// EncodeCursor returns the cursor for a position in a listing. tenant, prefix and delimiter only enter the checksum, so
// a listing of something other than files passes any three strings that identify it.
func EncodeCursor(tenant, prefix, delimiter, place string) string {
	buf := binary.BigEndian.AppendUint32(nil, cursorSum(tenant, prefix, delimiter, place))
	return base64.RawURLEncoding.EncodeToString(append(buf, place...))
}

// DecodeCursor returns the position in a cursor. It rejects a cursor of another listing.
func DecodeCursor(cursor, tenant, prefix, delimiter string) (place string, err error) {
	// The checksum, the longest path, and what a listing adds to it. The 8 bytes are only a margin: no listing has a
	// field that they stand for.
	const longest = 4 + model.MaxStoredPathBytes + 8 + maxTenantPlace
	// The base64 decoder skips line breaks, so reject them here: each position has exactly one cursor.
	if len(cursor) <= base64.RawURLEncoding.EncodedLen(longest) && !strings.ContainsAny(cursor, "\r\n") {
		raw, err := base64.RawURLEncoding.Strict().DecodeString(cursor)
		// A position is never empty: the first page has no cursor.
		if err == nil && len(raw) > 4 {
			place = string(raw[4:])
			if binary.BigEndian.Uint32(raw) == cursorSum(tenant, prefix, delimiter, place) {
				return place, nil
			}
		}
	}
	return "", model.Errorf(model.CodeInvalidArgument, "list",
		"the cursor is not one of this listing; send next_cursor as it came, with the same parameters, "+
			"or none to begin")
}

func cursorSum(parts ...string) uint32 {
	sum := crc32.New(Castagnoli)
	for _, p := range parts {
		// With the lengths, "ab" and "c" have another sum than "a" and "bc".
		var size [4]byte
		binary.BigEndian.PutUint32(size[:], uint32(len(p)))
		sum.Write(size[:])
		sum.Write([]byte(p))
	}
	return sum.Sum32()
}

// CheckDelimiter accepts only the empty string and "/".
func CheckDelimiter(delimiter string) error {
	if delimiter == "" || delimiter == "/" {
		return nil
	}
	if n := utf8.RuneCountInString(delimiter); n != 1 {
		return model.Errorf(model.CodeInvalidArgument, "list",
			"the delimiter has %d characters; it is \"/\" or absent", n)
	}
	return model.Errorf(model.CodeInvalidArgument, "list",
		"the delimiter %q is not supported; it is \"/\" or absent", delimiter)
}
