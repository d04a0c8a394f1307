package checksum

import (
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/s3/s3err"
)

func sumOf(a Algorithm, content []byte) string {
	h := a.New()
	h.Write(content)
	return Encode(h)
}

func TestStoredNamesGiveThePublishedChecksums(t *testing.T) {
	for name, c := range map[string]struct{ input, start string }{
		"crc32": {"123456789", "cbf43926"}, "crc32c": {"123456789", "e3069283"},
		"crc64nvme": {"123456789", "ae8b14860a799888"}, "md5": {"abc", "900150983cd24fb0"},
		"sha1": {"abc", "a9993e364706816a"}, "sha256": {"abc", "ba7816bf8f01cfea"},
		"sha512":   {"abc", "ddaf35a193617aba"},
		"xxhash64": {"", "ef46db3751d8e999"}, "xxhash3": {"", "2d06800538d394c2"},
		"xxhash128": {"", "99aa06d3014798d86001c324468d497f"},
	} {
		a, known := Parse(strings.ToUpper(name))
		require.True(t, known, name)
		assert.EqualValues(t, name, a)
		h := a.New()
		h.Write([]byte(c.input))
		assert.Regexp(t, "^"+c.start, hex.EncodeToString(h.Sum(nil)), name)
		assert.True(t, a.Valid(Encode(h)), name)
		assert.Equal(t, strings.HasPrefix(name, "crc"), a.Combinable(), name)
	}
	_, known := Parse("crc16")
	assert.False(t, known)
}

func TestInvalidChecksumsAreRejected(t *testing.T) {
	for _, sum := range []string{"", "AAAAAA", "AAAAAAA=", "AAAAAA==-2", "AAA!AA==", "AAAAAA==\n", "AAAAAAAAAAA="} {
		assert.False(t, CRC32.Valid(sum), sum)
		_, err := CRC32.Combine([]Part{{sum, 1}})
		assert.Equal(t, "InvalidRequest", s3err.Code(err), sum)
		_, err = CRC32.Composite([]Part{{sum, 1}})
		assert.Equal(t, "InvalidRequest", s3err.Code(err), sum)
	}
	_, err := XXHash3.Combine([]Part{{sumOf(XXHash3, nil), 0}})
	assert.Equal(t, "InvalidRequest", s3err.Code(err))
}

func TestCombineEqualsTheCRCOfTheWhole(t *testing.T) {
	content := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	for _, a := range []Algorithm{CRC32, CRC32C, CRC64NVME} {
		for _, size := range []int{105, 4096, 333_333, len(content)} {
			var parts []Part
			for part := range slices.Chunk(content, size) {
				parts = append(parts, Part{sumOf(a, part), uint64(len(part))})
			}
			sum, err := a.Combine(append(parts, Part{sumOf(a, nil), 0}))
			require.NoError(t, err)
			assert.Equal(t, sumOf(a, content), sum, "%s in parts of %d", a, size)
		}
	}
}

func TestCompositeHashesTheRawChecksumsInOrder(t *testing.T) {
	sum, err := CRC32.Composite([]Part{{Sum: "MTIzNA=="}, {Sum: "NTY3OA=="}})
	require.NoError(t, err)
	assert.Equal(t, sumOf(CRC32, []byte("12345678")), sum)
}
