package archive_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/archive"
	"tiercel/messages"
)

func TestIdentical_NeedsMoreThanSizeAndCRC(t *testing.T) {
	type row = messages.FileRow
	kept := &row{
		Version: 120, ModifiedUnixMs: 5, SizeBytes: 100, Crc32C: 7, Extents: []*messages.Extent{{Volume: 1}},
		Manifest: 9,
		Digests:  &messages.Digests{Md5: []byte{1}, Sha256: []byte{2}}, LinkStamp: &messages.LinkStamp{Content: 3},
	}
	for _, c := range []struct {
		name string
		now  *row
		want bool
	}{
		{"another write", &row{Version: 130}, false},
		{"the same index of another log", &row{Version: 120, ModifiedUnixMs: 6, Manifest: 9}, false},
		{"the same MD5", &row{Digests: &messages.Digests{Md5: []byte{1}}}, false},
		{"compacted", &row{Version: 120, ModifiedUnixMs: 5}, true},
		{"in another tier", &row{Version: 130, FirstVersion: 120, ModifiedUnixMs: 5}, true},
		{"replayed", &row{Version: 130, ReplayOf: kept.WriteID()}, true},
		{"the same records", &row{Extents: kept.Extents}, true},
		{"the same SHA-256", &row{Digests: kept.Digests}, true},
		{"sent again by a link", &row{LinkStamp: kept.LinkStamp}, true},
	} {
		c.now.SizeBytes, c.now.Crc32C = 100, 7
		assert.Equal(t, c.want, archive.Identical(c.now, kept), c.name)
		c.now.Crc32C++
		assert.False(t, archive.Identical(c.now, kept), "%s, with another CRC", c.name)
	}
	assert.False(t, archive.Identical(nil, kept))
}

func TestExtends_OnlyANewerGenerationOrALongerCopyOfTheSameOne(t *testing.T) {
	row := &messages.VolumeRow{Generation: 2, SealedEnd: 100}
	assert.True(t, archive.Extends(row, 3, 50))
	assert.True(t, archive.Extends(row, 2, 101))
	assert.False(t, archive.Extends(row, 2, 100))
	assert.False(t, archive.Extends(row, 1, 101))
}
