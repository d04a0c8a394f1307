package httpapi

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/history"
	"tiercel/messages"
)

// traffic counts requests about files for the cluster's history.
type traffic [history.RequestKinds]requestCounter

// ofRoute returns the counter of a route, or nil if the route is not about files.
func (t *traffic) ofRoute(rt *route) *requestCounter {
	if rt.protocol != nil {
		if rt.method == "GET" || rt.method == "HEAD" || rt.method == knownMethods[0] { // the last includes OPTIONS
			return &t[history.S3Reads]
		}
		return &t[history.S3Writes]
	}
	switch rt.needs {
	case needRead:
		return &t[history.RESTReads]
	case needWrite:
		return &t[history.RESTWrites]
	}
	return nil
}

// TakeTraffic returns the requests about files since the last call, by history.RequestKind.
func (s *Server) TakeTraffic() (out []*messages.RequestCounts) {
	for kind := range s.traffic {
		out = append(out, s.traffic[kind].take())
	}
	return out
}

// requestCounter counts the requests of one kind. Nil counts nothing.
type requestCounter struct {
	bytes atomic.Uint64

	mu        sync.Mutex
	durations [history.Buckets]uint64
	errors    uint64
	longest   time.Duration
}

// answered counts a request whose answer begins now.
func (r *requestCounter) answered(status int, start time.Time) {
	if r == nil {
		return
	}
	took := time.Since(start)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.durations[history.Bucket(took)]++
	r.longest = max(r.longest, took)
	if status >= fasthttp.StatusInternalServerError {
		r.errors++
	}
}

func (r *requestCounter) addBytes(n int64) {
	if r != nil && n > 0 {
		r.bytes.Add(uint64(n))
	}
}

func (r *requestCounter) take() *messages.RequestCounts {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := &messages.RequestCounts{
		Durations: append([]uint64(nil), r.durations[:history.Bucket(r.longest)+1]...),
		Errors:    r.errors, Bytes: r.bytes.Swap(0), LongestMicros: uint64(r.longest.Microseconds()),
	}
	r.durations, r.errors, r.longest = [history.Buckets]uint64{}, 0, 0
	return counts
}

// meter counts the bytes of a connection as they flow, so that a long transfer shows in every step that it lasts.
type meter struct {
	counter atomic.Pointer[requestCounter] // of the newest request
	// last is the size of the newest read. It is counted later, because it may have brought the next request.
	last atomic.Int64
}

func (m *meter) begin(counter *requestCounter) { m.counter.Store(counter) }
func (m *meter) received(n int)                { m.counter.Load().addBytes(m.last.Swap(int64(n))) }
func (m *meter) sent(n int)                    { m.counter.Load().addBytes(m.last.Swap(0) + int64(n)) }
