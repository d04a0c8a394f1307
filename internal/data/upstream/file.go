package upstream

import (
	"crypto/sha1" //nolint:gosec // Git's hash
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"strings"

	"tiercel/cluster/model"
)

// The algorithms of File.Sum.
const (
	SHA256  = "SHA-256"
	GitSHA1 = "Git SHA-1"
)

const (
	// MetaID is the metadata entry with the File.Sum of a mirrored file. A link does not verify it.
	MetaID = "hub-oid"
	// ReasonMismatch is the reason of corrupt if content does not have its hash.
	ReasonMismatch = "hash_mismatch"
)

// File is a file of a commit.
type File struct {
	Path string `json:"path"` // relative to the repository
	Size int64  `json:"size"`
	Sum  string `json:"oid"` // hexadecimal
}

// Algorithm returns the algorithm of Sum by its form, or "".
func (f File) Algorithm() string {
	switch {
	// Anything but lowercase hexadecimal digits is no hash.
	case strings.Trim(f.Sum, "0123456789abcdef") != "":
	case len(f.Sum) == 2*sha1.Size:
		return GitSHA1
	case len(f.Sum) == 2*sha256.Size:
		return SHA256
	}
	return ""
}

// PartBytes returns a size of parts with which the file fits into one upload, with some parts to spare.
func (f File) PartBytes() int64 { return max(16<<20, f.Size/(model.MaxComposeParts-100)) }

// Mismatch returns the error for content that does not have the file's hash.
func (f File) Mismatch() error {
	return model.Errorf(model.CodeCorrupt, "verify", "the content of %s does not have the %s %s",
		f.Path, f.Algorithm(), f.Sum).With(model.DetailReason, ReasonMismatch)
}

// Verifier hashes the content of a file.
type Verifier struct {
	file           File
	stated, sha256 hash.Hash
}

// NewVerifier returns a verifier to which the whole content must be written.
func (f File) NewVerifier() *Verifier {
	v := &Verifier{file: f, sha256: sha256.New()}
	v.stated = v.sha256
	if f.Algorithm() == GitSHA1 {
		v.stated = sha1.New()
		// Git hashes this header together with the content.
		fmt.Fprintf(v.stated, "blob %d\x00", f.Size)
	}
	return v
}

// Write implements io.Writer.
func (v *Verifier) Write(p []byte) (int, error) {
	if v.stated != v.sha256 {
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
