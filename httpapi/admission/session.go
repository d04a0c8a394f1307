package admission

import (
	"cmp"
	"context"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
)

// Check returns an error once the credentials of a request are revoked or have expired.
type Check func(now time.Time) error

// Session is the admission state of one connection, which has one request at a time. It belongs to the connection so
// that a request needs no separate timer or context. The zero value is ready to use; any goroutine may call it.
type Session struct {
	// Listing is the turn of the current request. Context passes it to the code that lists.
	Listing credit.ListingTurn

	revoked atomic.Pointer[model.Error] // never reset: the connection ends with the request
	waiting [2]atomic.Int64             // by Direction: since when, in Unix nanoseconds; 0: not waiting
	conn    io.Closer                   // set by Open

	mu            sync.Mutex
	gate          *Gate // nil while no slot is held
	claim         Claim
	check         Check
	authenticated bool      // some request on the connection was
	since         time.Time // of the accept, or of the end of the last authenticated request
	ctx           context.Context
	cancel        context.CancelFunc
}

// Open records when the connection was accepted. conn is closed if a request loses its slot to another.
func (s *Session) Open(conn io.Closer, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conn = conn
	s.since = now
}

// Direction is the direction in which a request waits for its client.
type Direction int

// The directions.
const (
	Reading Direction = iota
	Writing
)

// BeginWait records that the request waits for its client until EndWait. Meanwhile it may lose its slot. Open must have
// been called.
func (s *Session) BeginWait(d Direction, now time.Time) { s.waiting[d].Store(now.UnixNano()) }

// EndWait records that the request no longer waits for its client.
func (s *Session) EndWait(d Direction) { s.waiting[d].Store(0) }

const notWaiting = math.MaxInt64

// waitingSince returns Unix nanoseconds, or notWaiting.
func (s *Session) waitingSince() int64 {
	return cmp.Or(s.waiting[Writing].Load(), s.waiting[Reading].Load(), notWaiting)
}

// disconnect must not take s.mu: the caller holds that of another session.
func (s *Session) disconnect() { _ = s.conn.Close() } // the connection's own goroutine meets the error

// Admit takes a slot for the current request in place of the one it holds, or returns overloaded. check may be nil.
func (s *Session) Admit(g *Gate, c Claim, check Check) error {
	if err := s.Revoked(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// A request may be admitted again. With the same claim it keeps its slot; another claim needs one of that share.
	if s.gate == nil || s.claim != c {
		if err := g.enter(s, c); err != nil {
			return err
		}
	}
	s.gate = g
	s.claim = c
	s.check = check
	s.authenticated = s.authenticated || c.Class != Anonymous
	return nil
}

// Reclassify is Admit for a request that holds a slot, and keeps its check.
func (s *Session) Reclassify(g *Gate, c Claim) error {
	s.mu.Lock()
	check := s.check
	s.mu.Unlock()
	return s.Admit(g, c, check)
}

// Claim returns the claim of the current request, and whether it holds a slot.
func (s *Session) Claim() (Claim, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.claim, s.gate != nil
}

// Finish returns the slot of the current request, if it holds one.
func (s *Session) Finish(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gate == nil {
		return
	}
	s.gate.leave(s)
	// Anonymous requests do not reset the idle time, so they cannot protect a connection from eviction.
	if s.claim.Class != Anonymous {
		s.since = now
	}
	s.gate = nil
	s.claim = Claim{}
	s.check = nil
}

// Context returns a child of base that ends at a revocation or with Close. base must be the same in each call.
func (s *Session) Context(base context.Context) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx == nil {
		// The context is created on first use, so Recheck may have revoked the session while there was none to cancel.
		if s.ctx, s.cancel = context.WithCancel(credit.WithListingTurn(base, &s.Listing)); s.revoked.Load() != nil {
			s.cancel()
		}
	}
	return s.ctx
}

// Close ends the context. It is called when either side has closed the connection.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel != nil {
		s.cancel()
	}
}

// Verdict is what Recheck asks the server to do with a connection.
type Verdict int

// The verdicts.
const (
	Keep       Verdict = iota
	Interrupt          // wake a blocked read, so that the request can fail with Revoked
	Disconnect         // the request has not ended since the last Recheck
)

// Recheck checks the credentials of the current request again. If they are no longer valid, it ends the context.
// Finish clears the check, so a revoked session that still has one belongs to a request that has not ended.
func (s *Session) Recheck(now time.Time) Verdict {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.check == nil:
		return Keep
	case s.revoked.Load() != nil:
		return Disconnect
	}
	err := s.check(now)
	if err == nil {
		return Keep
	}
	ended := &model.Error{
		Code: model.CodeUnauthenticated, Err: err,
		Message: "the credentials of this request were revoked or have expired while it was in flight",
	}
	if model.CodeOf(err) == model.CodeUnavailable { // another node may still accept them
		ended.Code = model.CodeUnavailable
		ended.Message = "this node can no longer check the request's credentials"
	}
	s.revoked.Store(ended)
	if s.cancel != nil {
		s.cancel()
	}
	return Interrupt
}

// Revoked returns unauthenticated or unavailable once Recheck has failed, and nil before.
func (s *Session) Revoked() error {
	if e := s.revoked.Load(); e != nil {
		return e
	}
	return nil
}

// Standing returns the facts by which the connection is chosen for eviction.
func (s *Session) Standing(now time.Time) Standing {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Standing{
		Busy: s.gate != nil && s.claim.Class != Anonymous, Authenticated: s.authenticated, Idle: now.Sub(s.since),
	}
}
