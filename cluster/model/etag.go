package model

import "strconv"

// AppendETag appends the entity tag of a version of a file, quotes included:
// "<version id, hexadecimal>-<crc32c of the content, 8 hexadecimal digits>".
func AppendETag(dst []byte, version uint64, crc32c uint32) []byte {
	dst = append(dst, '"')
	dst = strconv.AppendUint(dst, version, 16)
	dst = append(dst, '-')
	for shift := 28; shift >= 0; shift -= 4 {
		dst = append(dst, "0123456789abcdef"[crc32c>>shift&15])
	}
	return append(dst, '"')
}
