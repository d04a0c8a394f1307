package checksum

import (
	"crypto/md5"
	"crypto/sha1" //nolint:gosec // clients may choose it as a checksum
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"hash"
	"hash/crc32"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/minio/crc64nvme"
	"github.com/zeebo/xxh3"
)

// Algorithm is the name of a checksum algorithm in lower case. It is stored in the metadata of objects.
type Algorithm string

// The algorithms of S3.
const (
	CRC32     Algorithm = "crc32"
	CRC32C    Algorithm = "crc32c"
	CRC64NVME Algorithm = "crc64nvme"
	SHA1      Algorithm = "sha1"
	SHA256    Algorithm = "sha256"
	SHA512    Algorithm = "sha512"
	MD5       Algorithm = "md5"
	XXHash64  Algorithm = "xxhash64"
	XXHash3   Algorithm = "xxhash3"
	XXHash128 Algorithm = "xxhash128"
)

// Default is the algorithm for an object whose client named none.
const Default = CRC64NVME

var algorithms = map[Algorithm]struct {
	bytes      int
	polynomial uint64 // of a CRC, with the bits reversed
	new        func() hash.Hash
}{
	CRC32:     {4, crc32.IEEE, func() hash.Hash { return crc32.NewIEEE() }},
	CRC32C:    {4, crc32.Castagnoli, func() hash.Hash { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) }},
	CRC64NVME: {8, crc64nvme.NVME, func() hash.Hash { return crc64nvme.New() }},
	SHA1:      {sha1.Size, 0, sha1.New},
	SHA256:    {sha256.Size, 0, sha256.New},
	SHA512:    {sha512.Size, 0, sha512.New},
	MD5:       {md5.Size, 0, md5.New},
	XXHash64:  {8, 0, func() hash.Hash { return xxhash.New() }},
	XXHash3:   {8, 0, func() hash.Hash { return xxh3.New() }},
	XXHash128: {16, 0, func() hash.Hash { return xxh3.New128() }},
}

// Parse returns the algorithm that has a name, in any case.
func Parse(name string) (Algorithm, bool) {
	a := Algorithm(strings.ToLower(name))
	if _, known := algorithms[a]; !known {
		return "", false
	}
	return a, true
}

// Upper returns the name as S3 writes it in XML and in header values.
func (a Algorithm) Upper() string { return strings.ToUpper(string(a)) }

// New returns a new hash. The algorithm must be one of the constants or a result of Parse.
func (a Algorithm) New() hash.Hash { return algorithms[a].new() }

// Valid reports whether sum is base64 of the algorithm's length.
func (a Algorithm) Valid(sum string) bool {
	_, valid := a.decode(sum)
	return valid
}

// Combinable reports whether the algorithm is a CRC, so that a multipart object can have a FULL_OBJECT checksum.
func (a Algorithm) Combinable() bool { return algorithms[a].polynomial != 0 }

// Encode returns the checksum of the bytes written to h.
func Encode(h hash.Hash) string { return base64.StdEncoding.EncodeToString(h.Sum(nil)) }

// EncodeCRC32 is Encode for the value of a CRC of 32 bits.
func EncodeCRC32(crc uint32) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))
}

// ValueOfCRC32 is the inverse of EncodeCRC32. sum must be valid.
func ValueOfCRC32(sum string) uint32 {
	raw, _ := CRC32.decode(sum)
	return binary.BigEndian.Uint32(raw)
}

func (a Algorithm) decode(sum string) (raw []byte, valid bool) {
	size := algorithms[a].bytes
	if size == 0 || len(sum) != base64.StdEncoding.EncodedLen(size) {
		return nil, false
	}
	raw, err := base64.StdEncoding.DecodeString(sum)
	// Text of the right length can still decode to another size, if its padding differs.
	return raw, err == nil && len(raw) == size
}
