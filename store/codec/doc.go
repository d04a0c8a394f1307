// Package codec compresses and encrypts the body of a record. It does no I/O and holds no keys. Start with encode.go.
//
// Content is cut into blocks of 64 KiB, which can be decoded separately. A body has this layout, in little endian:
//
//	version        1 byte
//	content bytes  4 bytes
//	salt           24 bytes, only with a key
//	table          for each block: its codec (1 byte), and its compressed length minus one (2 bytes)
//	blocks         with a key, each is followed by a tag of 16 bytes
//
// Everything before the blocks is the preamble. The key of a record is HKDF-SHA256 of the given key and the salt.
// Blocks use AES-256-GCM, with their number as nonce and the preamble as additional data.
//
// A body has no checksums, because the caller reads it from a verified record.
package codec
