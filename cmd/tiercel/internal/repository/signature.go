package repository

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"slices"
	"strings"

	"tiercel/messages"
)

// A signature is the last field of an object's message, so a reader without the key skips it.
const (
	signatureTag   = "\xfa\x7f\x20" // field 2047, with 32 bytes
	signatureBytes = len(signatureTag) + sha256.Size
)

// MinSigningKeyBytes is the length of the shortest SigningKey. A reader of the target can test guesses of the key.
const MinSigningKeyBytes = 32

// keyFor returns the key that signs an object, or nil. A manifest has the hashes of all that a restore reads, and the
// hints of an index choose the content of later backups. The other objects cannot change what a backup contains.
func (r *Repository) keyFor(name string) []byte {
	if dir, _, _ := strings.Cut(name, "/"); r.SigningKey == nil || (dir != backupsDir && dir != indexDir) {
		return nil
	}
	// The key depends on the name, so a signed object is not valid under another name.
	return mac(r.SigningKey, []byte(name))
}

func mac(key, data []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(data)
	return h.Sum(nil)
}

func signature(key, data []byte) []byte { return slices.Concat([]byte(signatureTag), mac(key, data)) }

// isSignedBy reports whether data ends with the signature of the preceding bytes.
func isSignedBy(key, data []byte) bool {
	end := len(data) - signatureBytes
	return end >= 0 && hmac.Equal(data[end:], signature(key, data[:end]))
}

// warnIfUnchecked reminds an operator who has forgotten the key of a signed target.
func (r *Repository) warnIfUnchecked(all []*messages.BackupManifest) {
	if r.SigningKey == nil && slices.ContainsFunc(all, func(m *messages.BackupManifest) bool {
		// The message does not declare the signature, so it is among the unknown fields.
		return bytes.Contains(m.ProtoReflect().GetUnknown(), []byte(signatureTag))
	}) {
		r.warned.Do(func() {
			r.Note("warning: %s has signed backups; without --signing-key, forged ones are accepted, too", r.Name)
		})
	}
}

// Rejection says what is wrong with the manifests that Manifests calls damaged.
func (r *Repository) Rejection() string {
	if r.SigningKey != nil {
		return "damaged, or not signed with the key in --signing-key"
	}
	return "damaged"
}
