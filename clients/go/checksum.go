package tiercel

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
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

// hash returns the SHA-256 of a source whose size is known.
func (s Source) hash(ctx context.Context) ([]byte, error) {
	r, err := s.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	sum := sha256.New()
	for left := s.Size; left > 0 && err == nil; left -= partBytes {
		if _, err = io.CopyN(sum, r, min(left, partBytes)); errors.Is(err, io.EOF) {
			return nil, errShrunk
		}
		err = cmp.Or(err, ctx.Err())
	}
	return sum.Sum(nil), err
}

// HasContent reports whether a stored file is known to have the content of f, by a SHA-256 that the server has verified
// (PutOptions.Hash). Size and CRC prove nothing: all files that end with their own CRC have the same one.
func HasContent(ctx context.Context, stored api.FileDetails, f io.ReaderAt) bool {
	if n, _ := f.ReadAt(make([]byte, 1), stored.SizeBytes); n > 0 || stored.SHA256+stored.PartsSHA256 == "" {
		return n == 0 && stored.SizeBytes == 0
	}
	if stored.SHA256 != "" {
		return section(f, 0, stored.SizeBytes).hashesTo(ctx, stored.SHA256)
	}
	var hashes []byte
	for _, part := range cutParts(f, stored.SizeBytes) {
		hash, err := part.hash(ctx)
		if err != nil {
			return false
		}
		hashes = append(hashes, hash...)
	}
	return BytesSource(hashes).hashesTo(ctx, stored.PartsSHA256)
}

// hashesTo reports whether a source can be read and has a SHA-256, given in hexadecimal.
func (s Source) hashesTo(ctx context.Context, want string) bool {
	hash, err := s.hash(ctx)
	return err == nil && hex.EncodeToString(hash) == want
}

// statedHash computes a hash in the form in which a release states it (model.Digests.Stated).
type statedHash struct {
	want        string
	layout      model.PartLayout // zero: the hash is that of the content
	whole, part hash.Hash
	parts       int
	filled      uint64 // bytes of the current part
}

// newStatedHash returns nil if nothing is stated.
func newStatedHash(stated string) *statedHash {
	if stated == "" {
		return nil
	}
	want, layout, _ := strings.Cut(stated, ";")
	h := &statedHash{want: want, whole: sha256.New(), part: sha256.New()}
	_, _ = fmt.Sscanf(layout, "part=%d;grow=%d", &h.layout.SizeBytes, &h.layout.PerSize) // a bad one causes a mismatch
	return h
}

// Write implements io.Writer.
func (h *statedHash) Write(p []byte) (int, error) {
	if h.layout.SizeBytes == 0 {
		return h.whole.Write(p)
	}
	for rest := p; len(rest) > 0; {
		if h.filled == h.layout.Size(h.parts) {
			h.endPart()
		}
		n := min(uint64(len(rest)), h.layout.Size(h.parts)-h.filled)
		h.part.Write(rest[:n])
		h.filled, rest = h.filled+n, rest[n:]
	}
	return len(p), nil
}

func (h *statedHash) endPart() {
	h.whole.Write(h.part.Sum(nil))
	h.part.Reset()
	h.parts, h.filled = h.parts+1, 0
}

// verifyHash compares a complete download with the SHA-256 that its release states. If an earlier run has written a
// part of it, it reads the sink.
func (d *download) verifyHash(ctx context.Context) error {
	h := d.hash
	if d.inherited {
		h = newStatedHash(d.info.SHA256)
	}
	if h == nil {
		return nil
	}
	if held, readable := d.sink.(io.ReaderAt); readable && d.inherited {
		for at := int64(0); at < d.at.Bytes; at += partBytes {
			_, err := io.Copy(h, io.NewSectionReader(held, at, min(partBytes, d.at.Bytes-at)))
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
		}
	}
	if h.filled > 0 {
		h.endPart()
	}
	if got := hex.EncodeToString(h.whole.Sum(nil)); got != h.want {
		return model.Errorf(model.CodeCorrupt, d.op,
			"the content's SHA-256 is %s, but the release states %s; it was changed in transit or in the store",
			got, h.want)
	}
	return nil
}
