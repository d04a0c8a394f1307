package release

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestContent_IsNotIdentifiedBySizeAndChecksumAlone(t *testing.T) {
	table := crc32.MakeTable(crc32.Castagnoli)
	chunk := binary.LittleEndian.AppendUint32([]byte("data"), crc32.Checksum([]byte("data"), table))
	zarr := crc32.Checksum(chunk, table)
	file := func(crc uint32, charge uint64, hash string) *messages.FileRow {
		return &messages.FileRow{
			SizeBytes: 8, Crc32C: crc, SharedCharge: charge, Meta: map[string]string{"sha256": "unverified"},
			Digests: &messages.Digests{Sha256: []byte(hash), Md5: []byte("collides")},
		}
	}
	for name, c := range map[string]struct {
		a, b           *messages.FileRow
		sameID, differ bool
	}{
		"shared":                 {file(zarr, 1, ""), file(zarr, 1, ""), true, false},
		"uploaded twice":         {file(7, 1, ""), file(7, 2, ""), false, true},
		"another checksum":       {file(7, 1, "a"), file(8, 1, "a"), false, true},
		"ends with its checksum": {file(zarr, 1, ""), file(zarr, 2, ""), false, true},
		"the same hash":          {file(zarr, 1, "a"), file(zarr, 2, "a"), true, false},
		"different hashes":       {file(7, 1, "a"), file(7, 2, "b"), false, true},
	} {
		assert.Equal(t, c.sameID, ContentID(c.a) == ContentID(c.b), name)
		assert.Equal(t, c.differ, MayDiffer(c.a, c.b), name)
	}
}
