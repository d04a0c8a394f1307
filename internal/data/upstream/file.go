package upstream

import (
	"crypto/sha1" //nolint:gosec // Git's hash
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"hash/crc32"
	"strings"

	"tiercel/cluster/model"
)

// The algorithms of File.Sum.
const (
	SHA256  = "SHA-256"
	GitSHA1 = "Git SHA-1"
	CRC32C  = "CRC-32C"
)

const (
	// MetaID is the metadata entry with the File.ID of a stored file. It is set only on verified content.
	MetaID = "hub-oid"
	// ReasonMismatch is the reason of corrupt if content does not have its hash.
	ReasonMismatch = "hash_mismatch"
)

// File is a file of a commit.
type File struct {
	Path           string // relative to the repository
	Size           int64
	Algorithm, Sum string // Sum is hexadecimal
	ID             string // equal for two files of a repository only if their content is
}

func isHex(s string) bool { return strings.Trim(s, "0123456789abcdef") == "" }

// AlgorithmOf returns the algorithm of an object id by its form, or "".
func AlgorithmOf(id string) string {
	if !isHex(id) {
		return ""
	}
	return map[int]string{2 * sha1.Size: GitSHA1, 2 * sha256.Size: SHA256}[len(id)]
}

// PartBytes returns a size of parts with which the file fits into one upload, with some parts to spare.
func (f File) PartBytes() int64 { return max(16<<20, f.Size/(model.MaxComposeParts-100)) }

// Mismatch returns the error for content that does not have the file's hash.
func (f File) Mismatch() error {
	return model.Errorf(model.CodeCorrupt, "verify", "the content of %s does not have the %s %s",
		f.Path, f.Algorithm, f.Sum).With(model.DetailReason, ReasonMismatch)
}

func (f File) newHash() hash.Hash {
	switch f.Algorithm {
	case GitSHA1:
		h := sha1.New()
		fmt.Fprintf(h, "blob %d\x00", f.Size)
		return h
	case CRC32C:
		return crc32.New(crc32.MakeTable(crc32.Castagnoli))
	}
	return sha256.New()
}

// Verifier hashes the content of a file.
type Verifier struct {
	file           File
	stated, sha256 hash.Hash
}

// NewVerifier returns a verifier to which the whole content must be written.
func (f File) NewVerifier() *Verifier {
	v := &Verifier{f, f.newHash(), sha256.New()}
	if f.Algorithm == SHA256 {
		v.sha256 = v.stated
	}
	return v
}

// Write implements io.Writer.
func (v *Verifier) Write(p []byte) (int, error) {
	if v.file.Algorithm != SHA256 {
		v.sha256.Write(p)
	}
	return v.stated.Write(p)
}

// Verify returns the SHA-256 of the content, and File.Mismatch if the content is wrong.
func (v *Verifier) Verify() (sha256 []byte, err error) {
	if hex.EncodeToString(v.stated.Sum(nil)) != v.file.Sum {
		err = v.file.Mismatch()
	}
	return v.sha256.Sum(nil), err
}
