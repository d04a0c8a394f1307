package request

import (
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/internal/env"
)

// Memory limits the bytes that requests hold for decoding and for unread responses. File content counts against the
// gateway's credit instead. A request never waits for this memory; if none is free, it fails, or a batch ends early.
type Memory struct {
	name     string // for error messages
	credit   *credit.Credit
	Held     atomic.Int64
	rejected func()       // counts a refusal; may be nil
	Refused  atomic.Int64 // time of the last refusal, in Unix nanoseconds
}

// NewMemory returns a limit of so many bytes. rejected counts a refusal and may be nil.
func NewMemory(name string, bytes int64, rejected func()) *Memory {
	return &Memory{name: name, credit: credit.New(env.Live{}, bytes, 0), rejected: rejected}
}

// shortFor is how long memory counts as short after a refusal: longer than clients wait before they try again.
const shortFor = 10 * time.Second

// short reports whether memory was refused within shortFor.
func (m *Memory) short() bool { return time.Now().UnixNano()-m.Refused.Load() < int64(shortFor) }

// Share is the memory that one request holds.
type Share struct {
	Of    *Memory
	Owner string      // whose share of the memory it counts against
	Part  credit.Part // that the request may use in addition to the shared part
	held  [credit.Shared + 1]int64
}

// Share returns an empty share of the memory for batches.
func (c *Call) Share(part credit.Part) Share {
	return Share{Of: c.Env.Batches, Owner: c.Owner(), Part: part}
}

// reservedEach bounds one request's part of a reserve. It is enough to decode and to answer nearly every batch for
// which there is a reserve.
const reservedEach = 512 << 10

// Take adds bytes to the share, or returns overloaded.
func (s *Share) Take(bytes int64) error {
	part := s.Part
	// Try uses the shared part first, and falls back to part, a small reserve. A request that would hold too much of
	// that reserve gets no fallback, so that a few requests cannot exhaust it.
	if s.held[part]+bytes > reservedEach {
		part = credit.Shared
	}
	from, ok := s.Of.credit.Try(s.Owner, part, bytes)
	if !ok {
		s.Of.Refused.Store(time.Now().UnixNano())
		if s.Of.rejected != nil {
			s.Of.rejected()
		}
		return model.Errorf(model.CodeOverloaded, "read body",
			"%s is in use by other requests; try again, or send a smaller request", s.Of.name)
	}
	s.held[from] += bytes
	s.Of.Held.Add(bytes)
	return nil
}

// Close gives everything back, and returns how many bytes that were.
func (s *Share) Close() (total int64) {
	for from, bytes := range s.held {
		if bytes == 0 {
			continue
		}
		s.Of.credit.Release(s.Owner, credit.Part(from), bytes)
		s.Of.Held.Add(-bytes)
		total += bytes
	}
	s.held = [len(s.held)]int64{}
	return total
}
