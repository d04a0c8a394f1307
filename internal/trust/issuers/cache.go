package issuers

import (
	"sync"
	"time"

	"tiercel/cluster/access"
)

// maxCached limits the cache. An entry has about 300 bytes, and at most 3 KiB.
const maxCached = 16_384

// cache has the accepted tokens by their hash. The zero value is ready to use.
type cache struct {
	mu      sync.RWMutex
	entries map[access.Hash]entry
}

type entry struct {
	verified *access.VerifiedJWT
	provider *provider
	keysAt   time.Time // identifies the keys that verified the token
}

// get returns nil unless the token was verified with the current keys.
func (c *cache) get(hash access.Hash, now time.Time) *access.VerifiedJWT {
	c.mu.RLock()
	e, found := c.entries[hash]
	c.mu.RUnlock()
	if !found {
		return nil
	}
	if state := e.provider.state.Load(); !state.keysAt.Equal(e.keysAt) || state.usableKeys(now) == nil {
		return nil
	}
	return e.verified
}

// put empties a full cache. That costs no more than a refresh of the keys, after which each token is verified again.
func (c *cache) put(hash access.Hash, e entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCached {
		c.entries = map[access.Hash]entry{}
	}
	c.entries[hash] = e
}
