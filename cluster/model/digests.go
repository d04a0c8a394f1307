package model

// Digests has the hashes of a file's content that a server has computed or verified. Each may be empty. The message
// Digests in messages/rows.proto describes them.
type Digests struct {
	MD5                                []byte
	Parts                              uint32
	ChecksumAlgorithm, Checksum, CRC64 string
	SHA256, PartsSHA256                []byte
}
