package sealing

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// AuthorityPurpose is the purpose with which the key of a certificate authority is sealed.
const AuthorityPurpose = "authority key"

// A sealed value is the id of its key, a random salt, and the output of AES-256-GCM. The salt derives a key for this
// value alone, so the number of values has no practical limit.
const (
	idBytes     = 8
	headerBytes = idBytes + 24
	wrapPurpose = "sealing key"
	namePrefix  = "key-"
)

type key [32]byte

var errInvalid error = model.Errorf(model.CodeInvalidArgument, "unseal",
	"the value was not sealed by this cluster, or its sealing key was replaced")

// derive returns 32 bytes that depend on the key. Each use has its own label, so that a public result, such as the
// fingerprint, reveals nothing about a secret one.
func (k key) derive(label string, salt []byte) []byte {
	mac := hmac.New(sha256.New, k[:])
	mac.Write(append([]byte("tiercel sealing "+label), salt...))
	return mac.Sum(nil)
}

func (k key) fingerprint() []byte { return k.derive("fingerprint", nil) }

// id returns the id of the key's row. It is never 0, which stands for no key.
func (k key) id() uint64 { return max(1, binary.BigEndian.Uint64(k.fingerprint())) }

// cipher returns the cipher for the value with this header. The nonce can be zero, because each value has a separate
// key.
func (k key) cipher(header []byte) (aead cipher.AEAD, nonce []byte) {
	block, _ := aes.NewCipher(k.derive("value", header)) // it fails only for other key sizes
	aead, _ = cipher.NewGCM(block)                       // it fails only for other block sizes
	return aead, make([]byte, aead.NonceSize())
}

func (k key) seal(purpose string, plain []byte) []byte {
	salt := make([]byte, headerBytes-idBytes)
	_, _ = rand.Read(salt) // it never fails
	return k.sealWith(salt, purpose, plain)
}

// Wrap encrypts a secret of this node with a key of the keyring. The salt is derived from the secret, so the result
// changes only with the arguments.
func Wrap(with model.Key, purpose string, plain []byte) []byte {
	k := key(*with.Secret)
	return k.sealWith(k.derive("salt of "+purpose+"\x00", plain), purpose, plain)
}

// Unwrap is the inverse of Wrap. It fails for another key.
func Unwrap(with model.Key, purpose string, wrapped []byte) ([]byte, error) {
	return key(*with.Secret).open(purpose, wrapped)
}

func (k key) sealWith(salt []byte, purpose string, plain []byte) []byte {
	header := make([]byte, headerBytes)
	binary.BigEndian.PutUint64(header, k.id())
	copy(header[idBytes:], salt)
	aead, nonce := k.cipher(header)
	return aead.Seal(header, nonce, plain, []byte(purpose))
}

func (k key) open(purpose string, sealed []byte) ([]byte, error) {
	if len(sealed) < headerBytes {
		return nil, errInvalid
	}
	aead, nonce := k.cipher(sealed[:headerBytes])
	plain, err := aead.Open(nil, nonce, sealed[headerBytes:], []byte(purpose))
	if err != nil {
		return nil, errInvalid
	}
	return plain, nil
}

// row returns the key for its row. A wrapper without an id leaves the secret out.
func (k key) row(wrapper model.Key) *messages.AccessRow_SealingKey {
	row := &messages.SealingKeyRow{Fingerprint: k.fingerprint(), KeyringKey: uint64(wrapper.ID)}
	if wrapper.ID != 0 {
		row.Wrapped = key(*wrapper.Secret).seal(wrapPurpose, k[:])
	}
	return &messages.AccessRow_SealingKey{SealingKey: row}
}

// verified returns a secret as a key, if it is the key of a row.
func verified(row *messages.AccessRow, secret []byte) (k key, err error) {
	if len(secret) != len(k) || !hmac.Equal(key(secret).fingerprint(), row.GetSealingKey().GetFingerprint()) {
		return k, model.Errorf(model.CodeCorrupt, "unseal", "the sealing key %s has a wrong fingerprint", row.Name)
	}
	return key(secret), nil
}

func unwrap(ring model.Keys, row *messages.AccessRow) (key, error) {
	wrapper, err := ring.ByID(wrapperOf(row))
	if err != nil {
		return key{}, err
	}
	secret, _ := key(*wrapper.Secret).open(wrapPurpose, row.GetSealingKey().Wrapped) // verified rejects nil
	return verified(row, secret)
}

// wrapperOf returns the version of the keyring that wraps a key, or 0.
func wrapperOf(row *messages.AccessRow) model.KeyID {
	return model.KeyID(row.GetSealingKey().GetKeyringKey())
}

// idOf returns the id of the key that has sealed a value, or 0.
func idOf(sealed []byte) uint64 {
	if len(sealed) < idBytes {
		return 0
	}
	return binary.BigEndian.Uint64(sealed)
}

func keyRows(t *access.Table) []*messages.AccessRow {
	if t == nil {
		return nil
	}
	return t.Rows(messages.AccessKind_ACCESS_SEALING_KEY)
}

// numberOf returns N for the row "key-N". Each new key gets the next number.
func numberOf(row *messages.AccessRow) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(row.GetName(), namePrefix)) // 0 without a row
	return n
}

// newest returns the row of the key that seals, or nil.
func newest(t *access.Table) (last *messages.AccessRow) {
	for _, row := range keyRows(t) {
		if numberOf(row) > numberOf(last) {
			last = row
		}
	}
	return last
}

// sealedRows returns the rows that have a secret.
func sealedRows(t *access.Table) []*messages.AccessRow {
	return slices.Concat(t.Rows(messages.AccessKind_ACCESS_AUTHORITY), t.Rows(messages.AccessKind_ACCESS_KEY),
		t.Rows(messages.AccessKind_ACCESS_WEBHOOK))
}

// secretOf returns the purpose and the sealed field of one of sealedRows.
func secretOf(row *messages.AccessRow) (purpose string, sealed *[]byte) {
	if k := row.GetKey(); k != nil {
		return access.KeyPurpose(k.AccessKey), &k.SealedSecret
	}
	if w := row.GetWebhook(); w != nil {
		return access.WebhookPurpose(row.Tenant, row.Name), &w.Sealed
	}
	return AuthorityPurpose, &row.GetAuthority().SealedKey
}

// stored reports whether the values of a purpose are in rows. All others come from clients. A stored value, the secret
// of an authority, an S3 key or a webhook, is resealed by a rotation. The others, such as session tokens, become
// invalid.
func stored(purpose string) bool {
	return purpose == AuthorityPurpose || strings.HasPrefix(purpose, access.KeyPurpose("")) ||
		strings.HasPrefix(purpose, access.WebhookPurposes)
}

// sealedBy returns the rows whose secret needs a key.
func sealedBy(t *access.Table, id uint64) []*messages.AccessRow {
	return slices.DeleteFunc(sealedRows(t), func(row *messages.AccessRow) bool {
		_, sealed := secretOf(row)
		return idOf(*sealed) != id
	})
}
