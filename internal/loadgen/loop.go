package loadgen

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Loop is a closed loop: each connection sends its next request when the last one was answered, so the offered load is
// the number of connections.
type Loop struct {
	Connections int
	Count       uint64 // requests of all runs together; zero: no limit
	// Request sends request n. It is called concurrently for different connections.
	Request func(connection int, n uint64) Outcome

	next atomic.Uint64
}

// Outcome is the result of one request.
type Outcome struct {
	Moved int64  // bytes of content
	Code  string // of the failure; empty if the response was correct
	Part  *Tally // also counts the request; may be nil
	Last  bool   // the connection sends no more requests
}

// Tally counts requests. Latency and Moved cover only correct responses. The zero value is empty.
type Tally struct {
	Latency  Histogram // from the end of one response to the end of the next
	Moved    int64
	Failures map[string]uint64 // by code
}

func (t *Tally) add(o Outcome, took time.Duration) {
	if o.Code == "" {
		t.Latency.Record(took)
		t.Moved += o.Moved
		return
	}
	if t.Failures == nil {
		t.Failures = map[string]uint64{}
	}
	t.Failures[o.Code]++
}

// Failed returns the number of requests that failed.
func (t *Tally) Failed() (n uint64) {
	for _, count := range t.Failures {
		n += count
	}
	return n
}

// Run sends requests and adds them to t, until Count is reached, ctx ends, or a length that is not zero has passed. It
// returns the time until the last response. A connection that starts after length has passed still sends one request.
func (l *Loop) Run(ctx context.Context, length time.Duration, t *Tally) time.Duration {
	var group sync.WaitGroup
	var counting sync.Mutex
	start := time.Now()
	for connection := range l.Connections {
		group.Go(func() {
			for begin := time.Now(); ctx.Err() == nil; {
				n := l.next.Add(1) - 1
				if l.Count > 0 && n >= l.Count {
					return
				}
				o := l.Request(connection, n)
				end := time.Now()
				counting.Lock()
				t.add(o, end.Sub(begin))
				if o.Part != nil {
					o.Part.add(o, end.Sub(begin))
				}
				counting.Unlock()
				if begin = end; o.Last || (length > 0 && end.Sub(start) >= length) {
					return
				}
			}
		})
	}
	group.Wait()
	return time.Since(start)
}
