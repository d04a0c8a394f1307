package access

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/base64"
	"fmt"
	"io"
	"slices"

	"tiercel/cluster/model"
)

// DefaultKeys are the access keys of a node without authentication. Each is its own secret key. Some clients reject a
// secret as short as the second.
var DefaultKeys = []string{"tiercel-dev", "tiercel"}

// Key is an S3 key pair. Checking a signature needs the secret, so it is stored unhashed. Hash covers both keys.
type Key struct {
	Entry
	Access, Secret string
}

// Sizes of keys, as clients know them.
const (
	accessKeyBytes = 20
	secretKeyBytes = 30 // 40 characters
	minSecretKey   = 16
	maxKeyBytes    = 128
)

// NewKey draws a pair of keys.
func NewKey(random io.Reader) (access, secret string, err error) {
	var raw [accessKeyBytes + secretKeyBytes]byte
	if _, err := io.ReadFull(random, raw[:]); err != nil {
		return "", "", model.Errorf(model.CodeInternal, "make a key", "no random bytes: %w", err)
	}
	// accessKeyBytes is the length of the whole text, including its two-letter prefix.
	access = "TC" + base32.StdEncoding.EncodeToString(raw[:accessKeyBytes])[:accessKeyBytes-2]
	return access, base64.RawURLEncoding.EncodeToString(raw[accessKeyBytes:]), nil
}

// hashed returns the key with Hash set to the hash of both keys, by which ChangesBetween notices a new secret.
func (k Key) hashed() Key {
	k.Hash = sha256.Sum256([]byte(k.Access + "\x00" + k.Secret))
	return k
}

// Check lists what is wrong with a key by itself.
func (k *Key) Check() []error {
	entry := k.hashed().Entry
	problems := entry.Check()
	if k.Role == model.RoleLink || k.Role == model.RoleMetrics {
		problems = append(problems, fmt.Errorf("role: %s is for tokens; links and metrics do not use S3", k.Role))
	}
	if !isKeyText(k.Access, 3) {
		problems = append(problems, fmt.Errorf("access_key: must have 3 to %d letters, digits, - and _", maxKeyBytes))
	}
	if len(k.Secret) < minSecretKey || len(k.Secret) > maxKeyBytes {
		problems = append(problems, fmt.Errorf("secret_key: must have %d to %d characters", minSecretKey, maxKeyBytes))
	}
	return problems
}

func isKeyText(s string, least int) bool {
	for _, r := range s {
		if (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_' {
			return false
		}
	}
	return len(s) >= least && len(s) <= maxKeyBytes
}

// unguessable returns the part of a key pair that goes into the digest of its file. A secret that is shorter than ours
// is left out: a person may have chosen it, and the digest would confirm a guess.
func (k *Key) unguessable() string {
	if len(k.Secret) < base64.RawURLEncoding.EncodedLen(secretKeyBytes) {
		return k.Access
	}
	return k.Hash.String()
}

// Keys lists the keys in the order in which they were given.
func (t *Table) Keys() []Key { return append([]Key(nil), t.listed...) }

// HasEntryOf reports whether a token or a key of a file belongs to a principal.
func (t *Table) HasEntryOf(tenant, name string) bool {
	owned := func(e Entry) bool { return e.Tenant == tenant && e.Principal().Name == name }
	return slices.ContainsFunc(t.entries, owned) ||
		slices.ContainsFunc(t.listed, func(k Key) bool { return owned(k.Entry) })
}
