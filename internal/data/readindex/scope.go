package readindex

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// MaxAge is how long a request uses an index after the reply that has confirmed it.
const MaxAge = 100 * time.Millisecond

// Scope records whether one request has a read index. The zero value has none. It is safe for concurrent use.
type Scope struct {
	mu          sync.Mutex
	epoch       model.Epoch // of the master that has confirmed the index; zero: there is none
	confirmedAt time.Time
	expiries    uint64
	remote      bool
}

type key struct{}

// Attach returns a context whose lookups share the index of s.
func (s *Scope) Attach(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, s) }

// Of returns the Scope of a context, or nil.
func Of(ctx context.Context) *Scope {
	s, _ := ctx.Value(key{}).(*Scope)
	return s
}

// Expire makes the next lookup take a new index. s may be nil.
func (s *Scope) Expire() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire()
}

func (s *Scope) expire() {
	s.epoch = model.Epoch{}
	s.expiries++
}

// Remote reports whether the catalog of another node has answered the last confirmed lookup. Each lookup then costs a
// round trip although it has an index. s may be nil.
func (s *Scope) Remote() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.remote
}

// Exchange is a message to the gateway whose reply is pending.
type Exchange struct {
	scope    *Scope // nil: the context has none
	clock    env.Env
	expiries uint64 // of the scope when the message was sent
	reuses   bool
}

// Begin prepares a message for the gateway. If it may use the index of its request, Begin sets the epoch in its header
// to that of the index. The caller must call End.
func Begin(ctx context.Context, clock env.Env, request messages.Headed) Exchange {
	x := Exchange{scope: Of(ctx), clock: clock}
	shares := mayShare(request)
	var epoch model.Epoch
	if s := x.scope; s != nil {
		s.mu.Lock()
		x.expiries = s.expiries
		if shares && s.epoch != epoch && clock.Now().Sub(s.confirmedAt) < MaxAge {
			epoch = s.epoch
			x.reuses = true
		}
		s.mu.Unlock()
	}
	// This also clears the epoch of a message that is sent a second time.
	if shares {
		request.GetHeader().EpochGeneration = epoch.Generation
		request.GetHeader().EpochTerm = epoch.Term
	}
	return x
}

// End records the reply, which is nil if there was none. node is the id of this node.
func (x Exchange) End(reply proto.Message, node string) {
	s := x.scope
	if s == nil {
		return
	}
	h := confirmation(reply)
	s.mu.Lock()
	defer s.mu.Unlock()
	if h == nil {
		s.expire()
		return
	}
	s.remote = h.Origin != node
	// A reused index has not become younger. One that was requested before an expiry may be too old already.
	if !x.reuses && x.expiries == s.expiries {
		s.epoch = model.Epoch{Generation: h.EpochGeneration, Term: h.EpochTerm}
		s.confirmedAt = x.clock.Now()
	}
}

// readReply is the reply to a read.
type readReply interface {
	messages.Headed
	GetUnchecked() bool
}

// confirmation returns the header of the reply to a read that a catalog has answered at a confirmed index, or nil.
func confirmation(reply proto.Message) *messages.Header {
	if r, ok := reply.(readReply); ok && !r.GetUnchecked() && r.GetHeader().GetEpochTerm() != 0 {
		return r.GetHeader()
	}
	return nil
}

// mayShare reports whether a message is a lookup that may use an index from earlier in its request. A new kind does
// not until it is listed here. These must never be listed:
//
//   - DescribeVolumes. It must be newer than its pin, or than the error of the disk that it is to explain.
//   - Reads whose results are valid for a time that counts from the lookup: the access table, the settings of buckets,
//     and leases.
//   - Reads of change feeds, which follow the announcement of a change.
func mayShare(request messages.Headed) bool {
	switch m := request.(type) {
	case *messages.Stat, *messages.List, *messages.ReadManifest:
		return true
	case *messages.Query:
		switch m.Kind.(type) {
		case *messages.Query_Release, *messages.Query_Releases, *messages.Query_CurrentReleases,
			*messages.Query_ReleaseDirectories, *messages.Query_Renamed, *messages.Query_Uploads, *messages.Query_Parts,
			*messages.Query_Versioning, *messages.Query_Lifecycle, *messages.Query_Encoding:
			return true
		}
	}
	return false
}
