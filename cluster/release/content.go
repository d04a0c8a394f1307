package release

import (
	"cmp"
	"fmt"
	"strconv"

	"tiercel/messages"
)

// Size and CRC-32C do not identify content: files of one size that embed the CRC-32C of their blocks, such as Zarr
// chunks, all have the same CRC-32C.

// hashOf returns the SHA-256 that the server has verified, or "". MD5 has known collisions.
func hashOf(row *messages.FileRow) string {
	d := row.Digests
	if len(d.GetSha256()) == 0 && len(d.GetPartsSha256()) > 0 {
		return fmt.Sprintf("parts %x", d.PartsSha256)
	}
	return fmt.Sprintf("%x", d.GetSha256())
}

// ContentID returns 40 hex digits that two files of releases share only if their content is equal. Equal files without
// a hash have different ids if they were uploaded separately.
func ContentID(row *messages.FileRow) string {
	origin := cmp.Or(hashOf(row), strconv.FormatUint(cmp.Or(row.SharedCharge, row.Version), 10))
	if row.SizeBytes == 0 {
		origin = ""
	}
	return Hash(fmt.Sprint(row.SizeBytes, row.Crc32C), origin)
}

// MayDiffer reports whether nothing shows that two files of releases have the same content.
func MayDiffer(a, b *messages.FileRow) bool {
	return !messages.EqualContent(a, b) && ContentID(a) != ContentID(b)
}
