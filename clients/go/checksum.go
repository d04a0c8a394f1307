package tiercel

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"io"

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
	// The content is hashed in steps only so that a cancellation is noticed.
	for left := s.Size; left > 0 && err == nil; left -= partBytes {
		if _, err = io.CopyN(sum, r, min(left, partBytes)); errors.Is(err, io.EOF) {
			return nil, errShrunk
		}
		if err == nil {
			err = ctx.Err()
		}
	}
	return sum.Sum(nil), err
}

// HasContent reports whether a stored file is known to have the content of f, by a SHA-256 that the server has verified
// (PutOptions.Hash). Size and CRC prove nothing: all files that end with their own CRC have the same one.
func HasContent(ctx context.Context, stored api.FileDetails, f io.ReaderAt) bool {
	// A byte at the stored size means that f is longer, which the hashes below would not notice. Without a hash, only
	// two empty files are known to be equal.
	if n, _ := f.ReadAt(make([]byte, 1), stored.SizeBytes); n > 0 || stored.SHA256+stored.PartsSHA256 == "" {
		return n == 0 && stored.SizeBytes == 0
	}
	if stored.SHA256 != "" {
		return section(f, 0, stored.SizeBytes).hashesTo(ctx, stored.SHA256)
	}
	// A file that was uploaded in parts has only the hash of its parts' hashes. It matches only if the uploader has cut
	// the file as cutParts does.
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

// expectHash prepares the verification of a file of a release. The hash in a manifest overrides that of the response.
func (d *download) expectHash(info *Info) error {
	if d.c.release == "" {
		return nil
	}
	// A retry continues the running hash. A download that resumes an earlier run has none; see verifyHash.
	if d.at.Bytes == 0 {
		d.hash = sha256.New()
	}
	if d.c.manifest == nil {
		return nil
	}
	listed, found := d.c.manifest.find(d.path)
	if !found || listed.SizeBytes != info.SizeBytes {
		return model.Errorf(model.CodeCorrupt, d.op, "the release has no such file of %d bytes", info.SizeBytes)
	}
	info.SHA256 = listed.SHA256
	return nil
}

// verifyHash compares a complete download with the SHA-256 that its release states. If an earlier run has written a
// part of it, it reads the sink.
func (d *download) verifyHash(ctx context.Context) (err error) {
	if d.c.release == "" {
		return nil
	}
	var sum []byte
	// inherited means that an earlier run wrote the first bytes, which the running hash has therefore not seen.
	if !d.inherited {
		sum = d.hash.Sum(nil)
	} else if held, readable := d.sink.(io.ReaderAt); readable {
		if sum, err = section(held, 0, d.at.Bytes).hash(ctx); err != nil {
			return err
		}
	}
	// sum is nil if the sink of a resumed download cannot be read. Content that cannot be verified is rejected.
	if sum == nil || hex.EncodeToString(sum) != d.info.SHA256 {
		return model.Errorf(model.CodeCorrupt, d.op,
			"the content's SHA-256 is %x, but the release states %s; it was changed in transit or in the store",
			sum, cmp.Or(d.info.SHA256, "none"))
	}
	return nil
}
