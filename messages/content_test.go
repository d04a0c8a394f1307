package messages

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEqualContent_NeedsAProofBesidesSizeAndCRC(t *testing.T) {
	for name, c := range map[string]struct {
		row    func(n byte) *FileRow
		proves bool
	}{
		"records":  {func(n byte) *FileRow { return &FileRow{Extents: []*Extent{{}, {Offset: uint64(n)}}} }, true},
		"SHA-256":  {func(n byte) *FileRow { return &FileRow{Digests: &Digests{Sha256: []byte{n}}} }, true},
		"parts":    {func(n byte) *FileRow { return &FileRow{Digests: &Digests{PartsSha256: []byte{n}}} }, true},
		"link":     {func(n byte) *FileRow { return &FileRow{LinkStamp: &LinkStamp{Content: uint64(n)}} }, true},
		"unnamed":  {func(byte) *FileRow { return &FileRow{LinkStamp: &LinkStamp{}} }, false},
		"MD5":      {func(n byte) *FileRow { return &FileRow{Digests: &Digests{Md5: []byte{n}}} }, false},
		"manifest": {func(n byte) *FileRow { return &FileRow{Manifest: uint64(n)} }, false},
	} {
		a, same, other := c.row(1), c.row(1), c.row(2)
		a.SizeBytes, same.SizeBytes, other.SizeBytes = 5, 5, 5
		assert.Equal(t, c.proves, EqualContent(a, same), name)
		assert.False(t, EqualContent(a, other), name)
		same.Crc32C++
		assert.False(t, EqualContent(a, same), name)
	}
}

func TestETag_CountsEvenASinglePart(t *testing.T) {
	for parts, want := range []string{"ab", "ab-1", "ab-2"} {
		assert.Equal(t, want, (&Digests{Md5: []byte{0xab}, Parts: uint32(parts)}).ETag())
	}
}
