package sse

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"slices"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
)

// A verifier is a random salt and its MAC under the customer's key, so rows do not show which objects share a key.
const saltBytes = 16

// parseKey returns the key in the three headers with a prefix, or nil if the request has none of them.
func parseKey(field func(string) string, prefix string, secure bool) (*[32]byte, error) {
	algorithm := field(prefix + "algorithm")
	text := field(prefix + "key")
	sum := field(prefix + "key-md5")
	const must = "Requests specifying Server Side Encryption with Customer provided keys must "
	switch key, err := base64.StdEncoding.DecodeString(text); {
	case algorithm == "" && text == "" && sum == "":
		return nil, nil
	case !secure:
		return nil, invalid(prefix+"key", must+"be made over a secure connection.")
	case algorithm != aes256:
		return nil, invalid(prefix+"algorithm", must+"provide a valid encryption algorithm.")
	case err != nil || len(key) != 32:
		return nil, invalid(prefix+"key", must+"provide an appropriate secret key.")
	case sum != keyMD5(key):
		return nil, invalid(prefix+"key-md5",
			"The calculated MD5 hash of the key did not match the hash that was provided.")
	default:
		return (*[32]byte)(key), nil
	}
}

func keyMD5(key []byte) string {
	sum := md5.Sum(key)
	return base64.StdEncoding.EncodeToString(sum[:])
}

func mac(key *[32]byte, purpose string, inputs ...[]byte) []byte {
	h := hmac.New(sha256.New, key[:])
	h.Write([]byte("tiercel sse-c " + purpose + "\x00"))
	for _, input := range inputs {
		h.Write(input)
	}
	return h.Sum(nil)
}

func newVerifier(key *[32]byte) []byte {
	salt := make([]byte, saltBytes)
	_, _ = rand.Read(salt) // never fails (crypto/rand)
	return slices.Concat(salt, mac(key, "verifier", salt))
}

// checkKey returns an error unless key, which may be nil, is the customer's key of an object.
func checkKey(key *[32]byte, stored model.Encryption) error {
	switch needed, v := stored.Mode == model.WithCustomerKey, stored.Verifier; {
	case !needed && key != nil:
		return s3err.InvalidRequest("The encryption parameters are not applicable to this object.")
	case !needed:
	case key == nil:
		return s3err.InvalidRequest("The object was stored using a form of Server Side Encryption. " +
			"The correct parameters must be provided to retrieve the object.")
	case len(v) == 0: // a recovery has found the content without its row; decryption detects a wrong key
	case len(v) < saltBytes || !hmac.Equal(v[saltBytes:], mac(key, "verifier", v[:saltBytes])):
		return s3err.InvalidRequest("The provided encryption parameters did not match the ones used originally.")
	}
	return nil
}

// Conceal returns the digests to store for content with a customer's key. Listings show the ETag and the SHA-256
// without that key, so the ETag becomes a MAC and the SHA-256 is left out.
func Conceal(e model.Encryption, d model.Digests) model.Digests {
	d.MD5 = mac(e.CustomerKey, "etag", e.Verifier, d.MD5)[:md5.Size]
	d.SHA256 = nil
	return d
}
