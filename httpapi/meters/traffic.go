package meters

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/history"
	"tiercel/messages"
)

// Traffic counts requests about files for the cluster's history.
type Traffic [history.RequestKinds]Counter

// Counter counts the requests of one kind. Nil counts nothing.
type Counter struct {
	bytes atomic.Uint64

	mu        sync.Mutex
	durations [history.Buckets]uint64
	errors    uint64
	longest   time.Duration
}

// Answered counts a request whose answer begins after took.
func (r *Counter) Answered(status int, took time.Duration) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.durations[history.Bucket(took)]++
	r.longest = max(r.longest, took)
	if status >= fasthttp.StatusInternalServerError {
		r.errors++
	}
}

func (r *Counter) addBytes(n int64) {
	if r != nil && n > 0 {
		r.bytes.Add(uint64(n))
	}
}

// Take returns the counts since the last call.
func (r *Counter) Take() *messages.RequestCounts {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := &messages.RequestCounts{
		// The buckets above that of the longest request are empty, and are left out.
		Durations: append([]uint64(nil), r.durations[:history.Bucket(r.longest)+1]...),
		Errors:    r.errors, Bytes: r.bytes.Swap(0), LongestMicros: uint64(r.longest.Microseconds()),
	}
	r.durations = [history.Buckets]uint64{}
	r.errors = 0
	r.longest = 0
	return counts
}

// Meter counts the bytes of a connection as they flow, so that a long transfer shows in every step that it lasts.
type Meter struct {
	counter atomic.Pointer[Counter] // of the newest request
	// last is the size of the newest read. It is counted later, because it may have brought the next request.
	last atomic.Int64
}

// Begin attributes the following bytes to counter, which may be nil.
func (m *Meter) Begin(counter *Counter) { m.counter.Store(counter) }

// Received counts n bytes that were read.
func (m *Meter) Received(n int) { m.counter.Load().addBytes(m.last.Swap(int64(n))) }

// Sent counts n bytes that were written.
func (m *Meter) Sent(n int) { m.counter.Load().addBytes(m.last.Swap(0) + int64(n)) }
