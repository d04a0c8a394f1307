package signature

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	cachedKeys     = 1024
	maxCachedScope = 128 // bytes
)

// signingKey is the Version 4 key of one secret and one scope.
type signingKey struct {
	secret, scope string
	derived       []byte
	macs          sync.Pool // of *keyedMAC
}

type keyedMAC struct {
	hash.Hash
	sum [sha256.Size]byte
	hex [2 * sha256.Size]byte
}

// signs reports whether signature is the signature of text, in constant time.
func (k *signingKey) signs(text []byte, signature string) bool {
	mac, found := k.macs.Get().(*keyedMAC)
	if !found {
		mac = &keyedMAC{Hash: hmac.New(sha256.New, k.derived)}
	}
	defer k.macs.Put(mac)
	mac.Reset()
	mac.Write(text)
	hex.Encode(mac.hex[:], mac.Sum(mac.sum[:0]))
	return hmac.Equal(mac.hex[:], []byte(signature))
}

// keyCache is a direct-mapped cache of signing keys. The client chooses the scope, so the cache has a fixed size, and
// only a valid signature adds a key.
type keyCache [cachedKeys]atomic.Pointer[signingKey]

var cacheSeed = maphash.MakeSeed()

func (c *keyCache) slot(secret, scope string) *atomic.Pointer[signingKey] {
	return &c[(maphash.String(cacheSeed, secret)^maphash.String(cacheSeed, scope))%cachedKeys]
}

// get returns the cached key, or derives it.
func (c *keyCache) get(secret, scope string) *signingKey {
	if k := c.slot(secret, scope).Load(); k != nil && k.secret == secret && k.scope == scope {
		return k
	}
	derived := []byte("AWS4" + secret)
	for step := range strings.SplitSeq(scope, "/") {
		mac := hmac.New(sha256.New, derived)
		mac.Write([]byte(step))
		derived = mac.Sum(nil)
	}
	// The scope shares its memory with the request's other headers, which a cached key must not keep alive.
	return &signingKey{secret: secret, scope: strings.Clone(scope), derived: derived}
}

func (c *keyCache) add(k *signingKey) {
	if slot := c.slot(k.secret, k.scope); slot.Load() != k && len(k.scope) <= maxCachedScope {
		slot.Store(k)
	}
}
