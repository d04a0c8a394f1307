package model

import "fmt"

// Digests has the hashes of a file's content that a server has computed or verified. Each may be empty. The message
// Digests in messages/rows.proto describes them.
type Digests struct {
	MD5                                []byte
	Parts                              uint32
	ChecksumAlgorithm, Checksum, CRC64 string
	SHA256, PartsSHA256                []byte
	Layout                             PartLayout // of PartsSHA256
}

// Stated returns the SHA-256 by which a reader can verify the content, or "". It is "HEX" for that of the content, and
// "HEX;part=BYTES;grow=PARTS" for PartsSHA256 with its layout.
func (d Digests) Stated() string {
	if len(d.SHA256) == 0 && len(d.PartsSHA256) > 0 && d.Layout.SizeBytes > 0 {
		return fmt.Sprintf("%x;part=%d;grow=%d", d.PartsSHA256, d.Layout.SizeBytes, d.Layout.PerSize)
	}
	return fmt.Sprintf("%x", d.SHA256)
}

// PartLayout describes how a file was cut into parts. The last part may be shorter.
type PartLayout struct {
	SizeBytes uint64 // of the first part
	PerSize   uint32 // the size grows by SizeBytes after each so many parts; 0: never
}

// Size returns the size of a part, counted from 0.
func (l PartLayout) Size(part int) uint64 {
	if l.PerSize == 0 {
		return l.SizeBytes
	}
	return l.SizeBytes * (1 + uint64(part)/uint64(l.PerSize))
}

// LayoutOf returns the layout of parts with these sizes, or the zero value if they are irregular.
func LayoutOf(sizes []uint64) (l PartLayout) {
	for i, size := range sizes {
		l.SizeBytes = sizes[0]
		if l.PerSize == 0 && size > l.SizeBytes {
			l.PerSize = uint32(i)
		}
		if size == 0 || size > l.Size(i) || size < l.Size(i) && i < len(sizes)-1 {
			return PartLayout{}
		}
	}
	return l
}
