package credit

import (
	"context"

	"tiercel/internal/env"
)

// Part is a part of the credit. A request may use the shared part and one other.
type Part int

const (
	// Whole is reserved for requests of up to WholeBytes. Their bodies are complete before the handler starts, so a
	// stalled client cannot hold this part.
	Whole Part = iota
	// Small is reserved for requests of up to SmallBytes, and for the beginning of those of unknown length.
	Small
	// Shared is what all requests share.
	Shared
)

const (
	WholeBytes = 8 << 10
	SmallBytes = 64 << 10
)

// For returns the part for a request body of size bytes (-1 if unknown).
func For(size int64) Part {
	switch {
	case size >= 0 && size <= WholeBytes:
		return Whole
	// This includes an unknown size.
	case size <= SmallBytes:
		return Small
	}
	return Shared
}

// reserveShare is the share of the credit that each reserve has: 1/16.
const reserveShare = 16

// Credit bounds the memory that requests hold. Each part is shared fairly between owners. Make one with New.
type Credit struct{ parts [Shared + 1]*Pool }

// New divides bytes into the parts. The shared part gets at least leastShared, even if the total then exceeds bytes.
func New(e env.Env, bytes, leastShared int64) *Credit {
	reserve := bytes / reserveShare
	shared := max(bytes-2*reserve, leastShared)
	return &Credit{parts: [...]*Pool{
		Whole: NewPool(e, reserve), Small: NewPool(e, reserve), Shared: NewPool(e, shared),
	}}
}

// Try takes bytes without waiting, from the shared part or else from p. It returns the part to pass to Release.
func (c *Credit) Try(owner string, p Part, bytes int64) (from Part, ok bool) {
	// The shared part comes first, so that the reserves are still free when it runs out.
	for _, from := range [...]Part{Shared, p} {
		if c.parts[from].Try(owner, bytes) {
			return from, true
		}
	}
	return p, false
}

// Has reports whether the owner could take bytes of the shared part without waiting.
func (c *Credit) Has(owner string, bytes int64) bool { return c.parts[Shared].Has(owner, bytes) }

// Wait takes bytes of the part p as soon as the owner may. It returns an error if ctx ends before.
func (c *Credit) Wait(ctx context.Context, owner string, p Part, bytes int64) error {
	return c.parts[p].Wait(ctx, owner, bytes)
}

// Release gives bytes back to the part that they are from.
func (c *Credit) Release(owner string, from Part, bytes int64) { c.parts[from].Release(owner, bytes) }

// SharedBytes returns the size of the shared part.
func (c *Credit) SharedBytes() int64 { return c.parts[Shared].limit }

// Use returns the bytes that are taken, and those that may be.
func (c *Credit) Use() (held, limit int64) {
	for _, p := range c.parts {
		h, l := p.Use()
		held += h
		limit += l
	}
	return held, limit
}
