package httpapi

import (
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/credit"
)

// memory limits the bytes that all batches hold for decoding and for unread answers. File content counts against the
// gateway's credit instead. A batch never waits for this memory; if none is free, the batch ends early.
type memory struct {
	name     string // for error messages
	credit   *credit.Credit
	held     atomic.Int64
	rejected func()       // counts a refusal; may be nil
	refused  atomic.Int64 // time of the last refusal, in Unix nanoseconds
}

// shortFor is how long memory counts as short after a refusal: longer than clients wait before they try again.
const shortFor = 10 * time.Second

// short reports whether memory was refused within shortFor.
func (m *memory) short() bool { return time.Now().UnixNano()-m.refused.Load() < int64(shortFor) }

// share is the memory that one request holds.
type share struct {
	of    *memory
	owner string      // whose share of the memory it counts against
	part  credit.Part // that the request may use beside the shared one
	held  [credit.Shared + 1]int64
}

// share returns an empty share of the memory for batches.
func (c *call) share(part credit.Part) share {
	return share{of: &c.s.batches, owner: c.owner, part: part}
}

// reservedEach bounds one request's part of a reserve. It is enough to decode and to answer nearly every batch for
// which there is a reserve.
const reservedEach = 512 << 10

// take adds bytes to the share, or returns overloaded.
func (s *share) take(bytes int64) error {
	part := s.part
	if s.held[part]+bytes > reservedEach {
		part = credit.Shared
	}
	from, ok := s.of.credit.Try(s.owner, part, bytes)
	if !ok {
		s.of.refused.Store(time.Now().UnixNano())
		if s.of.rejected != nil {
			s.of.rejected()
		}
		return model.Errorf(model.CodeOverloaded, "read body",
			"%s is in use by other requests; try again, or send a smaller request", s.of.name)
	}
	s.held[from] += bytes
	s.of.held.Add(bytes)
	return nil
}

// close gives everything back, and returns how many bytes that were.
func (s *share) close() (total int64) {
	for from, bytes := range s.held {
		if bytes == 0 {
			continue
		}
		s.of.credit.Release(s.owner, credit.Part(from), bytes)
		s.of.held.Add(-bytes)
		total += bytes
	}
	s.held = [len(s.held)]int64{}
	return total
}
