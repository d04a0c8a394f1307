package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/internal/latency"
)

// loop is a closed loop: each worker sends its next request when the last one
// was answered, so the offered load is the number of connections.
type loop struct {
	name        string
	addr        string
	connections int
	conns       []*conn       // used instead of addr and connections, and left open
	warmUp      time.Duration // not measured
	duration    time.Duration // zero: until count
	count       uint64        // operations, warm-up included; zero: until duration
	first       uint64        // number of the first operation
	timeout     time.Duration // of one request; zero: a minute
	op          operation
	server      *process // whose CPU and memory are read; nil: unknown
	sync        string   // how writes are made durable, for the report
	onMeasuring func()   // called once when warm-up ends; nil: nothing
}

// worker is one connection and what it has counted.
type worker struct {
	conn     *conn
	random   *rand.Rand
	stored   []uint64
	buf      []byte
	filled   *fileSet
	latency  latency.Histogram
	moved    int64
	failures map[string]uint64
}

// content is the worker's own copy of the set's block, to be stamped.
func (w *worker) content(s *fileSet) []byte {
	if w.filled != s {
		w.buf, w.filled = append(w.buf[:0], s.block...), s
	}
	return w.buf
}

// measurement is the result of one run of a loop.
type measurement struct {
	Name        string
	Sync        string
	Connections int
	Seconds     float64
	Operations  uint64
	Moved       int64
	Failures    map[string]uint64
	P50         time.Duration
	P99         time.Duration
	P999        time.Duration
	Max         time.Duration
	ClientCPU   time.Duration
	ServerCPU   time.Duration // zero: unknown
	ServerPeak  int64
	stored      []uint64 // numbers of acknowledged files, warm-up included
}

// run runs the loop to its end.
func (l loop) run() (measurement, error) {
	workers := make([]*worker, max(l.connections, len(l.conns)))
	for i := range workers {
		workers[i] = &worker{random: rand.New(rand.NewPCG(uint64(i), l.first)), failures: make(map[string]uint64)}
		if l.conns != nil {
			workers[i].conn = l.conns[i]
			continue
		}
		workers[i].conn = newConn(l.addr, cmp.Or(l.timeout, time.Minute))
		defer workers[i].conn.close()
	}
	var next atomic.Uint64
	if l.warmUp > 0 {
		l.drive(workers, &next, l.warmUp, false)
	}
	before, err := l.usage(true)
	if err != nil {
		return measurement{}, err
	}
	if l.onMeasuring != nil {
		l.onMeasuring()
	}
	elapsed := l.drive(workers, &next, l.duration, true)
	after, err := l.usage(false)
	m := l.collect(workers)
	m.Seconds = elapsed.Seconds()
	m.ClientCPU, m.ServerCPU, m.ServerPeak = after.client-before.client, after.server-before.server, after.peak
	return m, err
}

// drive runs the workers until length has passed or the count is reached, and returns the time that took. Each worker
// sends at least one request if the count allows it, however late it starts.
func (l loop) drive(workers []*worker, next *atomic.Uint64, length time.Duration, measured bool) time.Duration {
	var group sync.WaitGroup
	start := time.Now()
	for _, w := range workers {
		group.Go(func() {
			for begin := time.Now(); ; {
				n := next.Add(1) - 1
				if l.count > 0 && n >= l.count {
					return
				}
				moved, code := l.op(w, l.first+n)
				end := time.Now()
				if code == "" && measured {
					w.latency.Record(end.Sub(begin))
					w.moved += moved
				} else if code != "" {
					if w.failures[code]++; code == codeNoAnswer {
						time.Sleep(10 * time.Millisecond) // do not flood a server that is down
						end = time.Now()
					}
				}
				if begin = end; length > 0 && end.Sub(start) >= length {
					return
				}
			}
		})
	}
	group.Wait()
	return time.Since(start)
}

// collect sums up what the workers counted.
func (l loop) collect(workers []*worker) measurement {
	m := measurement{Name: l.name, Sync: l.sync, Connections: len(workers), Failures: make(map[string]uint64)}
	var all latency.Histogram
	for _, w := range workers {
		all.Merge(&w.latency)
		m.Moved += w.moved
		m.stored = append(m.stored, w.stored...)
		for code, n := range w.failures {
			m.Failures[code] += n
		}
	}
	m.Operations = all.Count()
	m.P50, m.P99, m.P999, m.Max = all.Quantile(0.5), all.Quantile(0.99), all.Quantile(0.999), all.Max()
	return m
}

// used is CPU time since a process began and peak memory.
type used struct {
	client, server time.Duration
	peak           int64
}

// usage returns the CPU time and peak memory so far. fresh resets the peak.
func (l loop) usage(fresh bool) (used, error) {
	u := used{client: ownCPU()}
	if l.server == nil {
		return u, nil
	}
	if fresh {
		l.server.resetPeak()
	}
	var err error
	if u.server, err = l.server.cpu(); err != nil {
		return u, err
	}
	u.peak, err = l.server.memory("VmHWM")
	return u, err
}

// runWithoutFailures is run for work in which every operation must succeed.
func (l loop) runWithoutFailures() (measurement, error) {
	m, err := l.run()
	if err == nil && m.failed() > 0 {
		err = fmt.Errorf("requests failed: %s", m.failureList())
	}
	return m, err
}
