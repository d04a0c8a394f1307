package download

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"slices"
	"sync"
)

// maxUnfinished limits the hashes that a node can continue. Each takes about 200 bytes.
const maxUnfinished = 1024

// Hashes computes the SHA-256 of stored content. A large file takes longer than a request may, so it remembers
// unfinished hashes. The zero value is ready, and safe for concurrent use.
type Hashes struct {
	mu         sync.Mutex
	unfinished []*partialHash // oldest first
}

type partialHash struct {
	of    [sha256.Size]byte // identifies the versions that it reads
	sum   hash.Hash
	bytes int64
}

// Sum returns the SHA-256 of the concatenated sources, which it closes. If pause reports true after a read, it returns
// nil and the number of bytes hashed so far. A later call for the same versions continues there, also after an error.
func (h *Hashes) Sum(ctx context.Context, pause func() bool, sources ...*Source) (sum []byte, hashed int64, err error) {
	p := h.take(sources)
	start := int64(0)
	var buf []byte
	for _, f := range sources {
		size := int64(f.Row.SizeBytes)
		// buf is nil until the first read, so every call makes progress before it may pause.
		for p.bytes < start+size && err == nil && (buf == nil || !pause()) {
			buf, err = f.Read(ctx, p.bytes-start, size, AlignBytes, buf[:0])
			p.sum.Write(buf)
			p.bytes += int64(len(buf))
		}
		f.Close(ctx)
		start += size
		// The loop has stopped within this source, after a pause or an error.
		if hashed = p.bytes; hashed < start {
			h.keep(p)
			return nil, hashed, err
		}
	}
	return p.sum.Sum(nil), hashed, nil
}

// take returns the unfinished hash of some sources, or a new one. The caller owns it.
func (h *Hashes) take(sources []*Source) *partialHash {
	names := sha256.New()
	for _, f := range sources {
		names.Write(fmt.Appendf(nil, "%q %q %d %d ", f.Tenant, f.Path, f.Row.Version, f.Row.Crc32C))
	}
	p := &partialHash{of: [sha256.Size]byte(names.Sum(nil)), sum: sha256.New()}
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.unfinished, func(x *partialHash) bool { return x.of == p.of }); i >= 0 {
		p = h.unfinished[i]
		h.unfinished = slices.Delete(h.unfinished, i, i+1)
	}
	return p
}

func (h *Hashes) keep(p *partialHash) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unfinished = append(h.unfinished[max(0, len(h.unfinished)+1-maxUnfinished):], p)
}
