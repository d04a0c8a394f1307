package release

import (
	"cmp"
	"fmt"
	"strconv"

	"tiercel/messages"
)

// Size and CRC-32C do not identify content: files of one size that embed the CRC-32C of their blocks, such as Zarr
// chunks, all have the same CRC-32C.

// MetaSHA256 is the user metadata in which a client may state the SHA-256 of a file, in hexadecimal.
const MetaSHA256 = "sha256"

// selfChecked is the CRC-32C of every file that ends with the CRC-32C of its other bytes.
const selfChecked = 0x48674bc7

// statedHash returns the hash that the writer of a file or the S3 server has recorded, or "".
func statedHash(row *messages.FileRow) string {
	return cmp.Or(row.Meta[MetaSHA256], row.Digests.ETag())
}

// ContentID returns 40 hex digits that two files of releases share only if their content is equal. Equal files without
// a stated hash have different ids if they were uploaded separately.
func ContentID(row *messages.FileRow) string {
	origin := cmp.Or(statedHash(row), strconv.FormatUint(cmp.Or(row.SharedCharge, row.Version), 10))
	if row.SizeBytes == 0 {
		origin = ""
	}
	return Hash(fmt.Sprint(row.SizeBytes, row.Crc32C), origin)
}

// MayDiffer reports whether two files differ in size, checksum or stated hash, or have a checksum that proves nothing.
func MayDiffer(a, b *messages.FileRow) bool {
	stated := statedHash(a) != "" && len(statedHash(a)) == len(statedHash(b))
	return a.SizeBytes != b.SizeBytes || a.Crc32C != b.Crc32C ||
		(stated || a.Crc32C == selfChecked) && ContentID(a) != ContentID(b)
}
