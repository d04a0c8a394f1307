package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"tiercel/internal/loadgen"
)

// loop is a loadgen.Loop on raw connections, with the processor time and memory that it costs.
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

// worker is one connection and its state.
type worker struct {
	conn   *conn
	random *rand.Rand
	stored []uint64
	buf    []byte
	filled *fileSet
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
	loadgen.Tally
	P50        time.Duration
	P99        time.Duration
	P999       time.Duration
	ClientCPU  time.Duration
	ServerCPU  time.Duration // zero: unknown
	ServerPeak int64
	stored     []uint64 // numbers of acknowledged files, warm-up included
}

// run runs the loop to its end.
func (l loop) run() (measurement, error) {
	workers := make([]*worker, max(l.connections, len(l.conns)))
	for i := range workers {
		workers[i] = &worker{random: rand.New(rand.NewPCG(uint64(i), l.first))}
		if l.conns != nil {
			workers[i].conn = l.conns[i]
			continue
		}
		workers[i].conn = newConn(l.addr, cmp.Or(l.timeout, time.Minute))
		defer workers[i].conn.close()
	}
	m := measurement{Name: l.name, Sync: l.sync, Connections: len(workers)}
	engine := loadgen.Loop{Connections: len(workers), Count: l.count, Request: func(i int, n uint64) loadgen.Outcome {
		moved, code := l.op(workers[i], l.first+n)
		if code == codeNoAnswer {
			time.Sleep(10 * time.Millisecond) // do not flood a server that is down
		}
		return loadgen.Outcome{Moved: moved, Code: code}
	}}
	if l.warmUp > 0 {
		engine.Run(context.Background(), l.warmUp, &m.Tally)
		m.Tally = loadgen.Tally{Failures: m.Failures}
	}
	before, err := l.usage(true)
	if err != nil {
		return measurement{}, err
	}
	if l.onMeasuring != nil {
		l.onMeasuring()
	}
	m.Seconds = engine.Run(context.Background(), l.duration, &m.Tally).Seconds()
	after, err := l.usage(false)
	m.ClientCPU, m.ServerCPU, m.ServerPeak = after.client-before.client, after.server-before.server, after.peak
	all := &m.Latency
	m.Operations, m.P50, m.P99, m.P999 = all.Count(), all.Quantile(0.5), all.Quantile(0.99), all.Quantile(0.999)
	for _, w := range workers {
		m.stored = append(m.stored, w.stored...)
	}
	return m, err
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
	if err == nil && m.Failed() > 0 {
		err = fmt.Errorf("requests failed: %s", m.failureList())
	}
	return m, err
}
