package parse

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// EntityTag is one member of If-Match or If-None-Match. Ours is false for a tag
// this system never gave: it is well formed and matches nothing.
type EntityTag struct {
	Weak    bool
	Ours    bool
	Version uint64
	crc32c  uint32
}

// is reports whether the tag names this version of a file. VisibleCRC is 0 for a file with a customer's key, as in the
// tag that the client was given.
func (t EntityTag) is(row *messages.FileRow) bool {
	return t.Ours && t.Version == row.VersionID() && t.crc32c == row.VisibleCRC()
}

// TagList is a parsed If-Match, If-None-Match or If-Range field.
type TagList struct {
	Given bool // the header was sent
	Any   bool // "*"
	Tags  []EntityTag
}

// Matches reports whether the list holds the tag of row; weak tags count only
// in a weak comparison (RFC 9110, 8.8.3.2).
func (l TagList) Matches(row *messages.FileRow, weak bool) bool {
	return l.Any || slices.ContainsFunc(l.Tags, func(t EntityTag) bool { return t.is(row) && (weak || !t.Weak) })
}

// maxTags bounds the members of one conditional header.
const maxTags = 100

// ReadTagList reads "*" or a comma-separated list of entity tags. Empty
// members are skipped, as RFC 9110 5.6.1 asks of a recipient. A nil value is
// a header that was not sent.
func ReadTagList(header string, value []byte) (TagList, error) {
	if value == nil {
		return TagList{}, nil
	}
	list := TagList{Given: true}
	rest := TrimOWS(value)
	if string(rest) == "*" {
		list.Any = true
		return list, nil
	}
	for {
		if rest = bytes.TrimLeft(rest, " \t,"); len(rest) == 0 {
			break
		}
		tag, after, ok := CutTag(rest)
		if !ok {
			return TagList{}, BadTag("%s must be \"*\" or a list of quoted entity tags", header)
		}
		if rest = TrimOWS(after); len(rest) > 0 && rest[0] != ',' {
			return TagList{}, BadTag("%s needs a comma between its entity tags", header)
		}
		if list.Tags = append(list.Tags, tag); len(list.Tags) > maxTags {
			return TagList{}, BadTag("%s has more than %d entity tags", header, maxTags)
		}
	}
	if len(list.Tags) == 0 {
		return TagList{}, BadTag("%s is empty", header)
	}
	return list, nil
}

// CutTag reads one entity tag, [W/]"etagc*", from the start of s.
func CutTag(s []byte) (tag EntityTag, rest []byte, ok bool) {
	if len(s) >= 2 && s[0] == 'W' && s[1] == '/' {
		tag.Weak = true
		s = s[2:]
	}
	if len(s) < 2 || s[0] != '"' {
		return tag, nil, false
	}
	for i := 1; i < len(s); i++ {
		switch c := s[i]; {
		case c == '"':
			tag.Version, tag.crc32c, tag.Ours = parseOurTag(s[1:i])
			return tag, s[i+1:], true
		case c < 0x21 || c == 0x7f:
			return tag, nil, false
		}
	}
	return tag, nil, false
}

// parseOurTag reads the opaque part of a tag as AppendETag wrote it, and nothing
// else: a tag in capitals or with leading zeros was never given.
func parseOurTag(s []byte) (version uint64, crc32c uint32, ok bool) {
	first, second, _ := strings.Cut(string(s), "-")
	version, _ = strconv.ParseUint(first, 16, 64) // the comparison below notices an error
	sum, _ := strconv.ParseUint(second, 16, 32)
	ours := model.AppendETag(make([]byte, 0, 32), version, uint32(sum))
	// No file has the version 0. Encoding the numbers again rejects every other spelling of them.
	if version == 0 || !bytes.Equal(ours[1:len(ours)-1], s) {
		return 0, 0, false
	}
	return version, uint32(sum), true
}

// AppendFileChecksum appends the checksum of a file, or nothing if the file needs a customer's key.
func AppendFileChecksum(dst []byte, row *messages.FileRow) []byte {
	if row.NeedsCustomerKey() {
		return dst
	}
	return AppendChecksum(dst, row.Crc32C)
}

// AppendChecksum appends a crc32c as X-Checksum-Crc32c writes it: base64 of its
// four bytes, the most significant first.
func AppendChecksum(dst []byte, crc32c uint32) []byte {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], crc32c)
	return base64.StdEncoding.AppendEncode(dst, b[:])
}

// Checksum reads what AppendChecksum writes.
func Checksum(value []byte) (uint32, error) {
	// Eight characters without padding decode to six bytes, which must fit although they are then rejected.
	var b [6]byte
	if len(value) == 8 {
		n, err := base64.StdEncoding.Strict().Decode(b[:], value)
		if err == nil && n == 4 {
			return binary.BigEndian.Uint32(b[:]), nil
		}
	}
	return 0, model.Errorf(model.CodeInvalidArgument, "read headers",
		"X-Checksum-Crc32c must be the base64 of 4 bytes, the most significant first, like \"AAAAAA==\"")
}

// BadTag returns the error for an invalid entity tag.
func BadTag(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read conditions", format, args...)
}
