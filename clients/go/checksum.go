package tiercel

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"io"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeChecksum is the API's form of a crc32c: base64 of four bytes, big-endian.
func encodeChecksum(crc uint32) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))
}

// UpdateChecksum returns crc updated with the bytes of p.
func UpdateChecksum(crc uint32, p []byte) uint32 { return crc32.Update(crc, castagnoli, p) }

// decodeChecksum reverses encodeChecksum. It returns 0 for other text.
func decodeChecksum(text string) uint32 {
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(raw) != crc32.Size {
		return 0
	}
	return binary.BigEndian.Uint32(raw)
}

// ChecksumOf reads r to its end, and returns its crc32c as receipts have it.
func ChecksumOf(r io.Reader) (string, error) {
	sum := crc32.New(castagnoli)
	_, err := io.Copy(sum, r)
	return encodeChecksum(sum.Sum32()), err
}
