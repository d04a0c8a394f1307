package spans

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/traces"
	"tiercel/messages"
)

// Limits. Work beyond them gets no span.
const (
	maxOpen  = 4096 // spans of a node
	maxMarks = 256  // in one message
	// replyTimeout ends a span whose request gets no reply.
	replyTimeout = time.Minute
)

// Tracer implements runtime.Tracer for one node.
type Tracer struct {
	otel trace.Tracer
	open atomic.Int64 // while it is 0, no message takes the lock

	mu        sync.Mutex
	byRequest map[request][]*span
	byWork    map[actorWork][]*span
}

// request is a requester and the number in its header. Many batches have the number 0.
type request struct {
	address, path string
	number        uint64
}

type actorWork struct {
	path string
	work
}

type span struct {
	trace.Span
	item
	path    string // of the actor
	request request
	works   []actorWork
	overdue *time.Timer
}

// New returns a tracer that starts its spans with otel.
func New(otel trace.Tracer) *Tracer {
	return &Tracer{otel: otel, byRequest: make(map[request][]*span), byWork: make(map[actorWork][]*span)}
}

// Mark marks a request from outside the actors if ctx belongs to a sampled request.
func Mark(ctx context.Context, header *messages.Header) {
	if parent, ok := ctx.Value(traces.Key{}).(trace.Span); ok {
		header.Traces = &messages.TraceMarks{Marks: []*messages.TraceMark{markOf(parent)}}
	}
}

func markOf(parent trace.Span) *messages.TraceMark {
	traceID := parent.SpanContext().TraceID()
	spanID := parent.SpanContext().SpanID()
	return &messages.TraceMark{TraceId: traceID[:], SpanId: spanID[:]}
}

// Receiving starts a span for each mark of a request.
func (t *Tracer) Receiving(self, from *actor.PID, msg any) {
	m, ok := msg.(messages.Headed)
	// A message without a sender gets no reply that could end its span.
	if !ok || from == nil || m.GetHeader().GetTraces() == nil {
		return
	}
	name := roleOf(self.Id) + " " + string(m.ProtoReflect().Descriptor().Name())
	marks := m.GetHeader().Traces.Marks
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, mark := range marks[:min(len(marks), maxMarks)] {
		config := trace.SpanContextConfig{TraceFlags: trace.FlagsSampled, Remote: from.Address != self.Address}
		copy(config.TraceID[:], mark.TraceId)
		copy(config.SpanID[:], mark.SpanId)
		parent := trace.NewSpanContext(config)
		if !parent.IsValid() || t.open.Load() >= maxOpen {
			continue
		}
		s := &span{item: itemAt(m, mark.Item), path: self.Id}
		_, s.Span = t.otel.Start(trace.ContextWithSpanContext(context.Background(), parent), name,
			trace.WithAttributes(attribute.String("tiercel.actor", self.Id), attribute.Int("tiercel.items", s.of)))
		s.request = request{from.Address, from.Id, m.GetHeader().Request}
		if _, ok := m.(*messages.ReplicateRecords); ok {
			s.request.number = 0 // an acknowledgement covers several batches, and has no number
		}
		t.byRequest[s.request] = append(t.byRequest[s.request], s)
		t.follow(s, s.passedAs)
		t.open.Add(1)
		s.overdue = time.AfterFunc(replyTimeout, func() {
			t.end(s.request, func(other *span) (string, bool) { return "no_reply", other == s })
		})
	}
}

// roleOf shortens the path of an actor: node/worker/volume/7.1 is "volume", node/master/repair is "master".
func roleOf(path string) string {
	if strings.Contains(path, "/volume/") {
		return "volume"
	}
	role, _, _ := strings.Cut(strings.TrimPrefix(path, "node/"), "/")
	return role
}

// Renumbered lets the span of a request follow it under the actor's own number.
func (t *Tracer) Renumbered(self, from *actor.PID, old, number uint64) {
	if t.open.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.byRequest[request{from.GetAddress(), from.GetId(), old}] {
		if s.path == self.Id {
			t.follow(s, work{number: number})
		}
	}
}

// follow makes s the parent of the requests that its actor sends for w. The zero work stands for none.
func (t *Tracer) follow(s *span, w work) {
	if key := (actorWork{s.path, w}); w != (work{}) && !slices.Contains(t.byWork[key], s) {
		t.byWork[key] = append(t.byWork[key], s)
		s.works = append(s.works, key)
	}
}

// Requesting marks the items of a request that belong to open spans. Of several items of one span it marks the last.
func (t *Tracer) Requesting(self *actor.PID, msg proto.Message) {
	m, ok := msg.(messages.Headed)
	// A header that has marks already is left alone: the request was sent before or is passed on, and a message must
	// not change after it was sent.
	if t.open.Load() == 0 || !ok || m.GetHeader() == nil || m.GetHeader().Traces != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var parents []*span
	var marks []*messages.TraceMark
	eachItem(m, func(index int, w work) {
		for _, s := range t.byWork[actorWork{self.Id, w}] {
			i := slices.Index(parents, s)
			if i < 0 && len(marks) < maxMarks {
				i = len(marks)
				parents = append(parents, s)
				marks = append(marks, markOf(s))
			}
			if i >= 0 {
				marks[i].Item = uint32(index)
			}
		}
	})
	if marks != nil {
		m.GetHeader().Traces = &messages.TraceMarks{Marks: marks}
	}
}

// Sending ends the spans that msg answers.
func (t *Tracer) Sending(self, to *actor.PID, msg proto.Message) {
	if t.open.Load() == 0 {
		return
	}
	r := request{address: to.Address, path: to.Id}
	code := ""
	if m, ok := msg.(messages.Headed); ok {
		r.number = m.GetHeader().GetRequest()
	}
	if m, ok := msg.(messages.Answer); ok {
		code = m.GetError().GetCode()
	}
	t.end(r, func(s *span) (string, bool) {
		// An item of a batch is matched by the content of msg. Its answer may come from another actor, as the outcome
		// of a Propose comes from the catalog.
		if s.answer != nil {
			return s.answer(msg)
		}
		// A requester may use one number with several actors, so only the span of the replying actor ends.
		return code, s.path == self.Id
	})
}

// end ends those spans of a request for which ended returns true, with the error code that it returns.
func (t *Tracer) end(r request, ended func(*span) (code string, ok bool)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	remove(t.byRequest, r, func(s *span) bool {
		code, ok := ended(s)
		if !ok {
			return false
		}
		if code != "" && code != string(model.CodeNotFound) { // many requests expect not to find something
			s.SetStatus(codes.Error, code)
		}
		s.End()
		s.overdue.Stop()
		t.open.Add(-1)
		for _, key := range s.works {
			remove(t.byWork, key, func(other *span) bool { return other == s })
		}
		return true
	})
}

func remove[K comparable](from map[K][]*span, key K, which func(*span) bool) {
	if rest := slices.DeleteFunc(from[key], which); len(rest) > 0 {
		from[key] = rest
	} else {
		delete(from, key)
	}
}
