package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"tiercel/internal/loadgen"
)

// fileSet is a set of equally sized files under one prefix. Name and content derive from a file's number, so any file
// can be regenerated for comparison.
type fileSet struct {
	prefix string // "/bench/r1/": begins and ends with a slash
	size   int
	tier   int // 0: as the path says
	spread int // directories that the files are spread over
	block  []byte
	route  string // before the prefix in a request's path
	sync   string // query that makes a PUT durable, if needed: "?fsync=true"
}

// newFileSet returns a set of files of size bytes, in spread directories below prefix. A tier of 0 leaves the tier to
// the path. The files share one random block, and differ only in the number at their start.
func newFileSet(prefix string, size, tier, spread int) *fileSet {
	return &fileSet{
		prefix: prefix, size: size, tier: tier, spread: max(spread, 1), block: loadgen.Random(size), route: filesRoute,
	}
}

const filesRoute = "/api/v1/storage/files"

// path is the request path of file n.
func (s *fileSet) path(n uint64) string {
	return s.route + s.prefix + "d" + strconv.FormatUint(n%uint64(s.spread), 10) + "/f" + strconv.FormatUint(n, 10)
}

// header asks for the tier of the set.
func (s *fileSet) header() string {
	if s.tier == 0 {
		return ""
	}
	return "X-Storage-Tier: " + strconv.Itoa(s.tier) + "\r\n"
}

// stamp turns buf, a copy of the block, into the content of file n by writing n at its start.
func (s *fileSet) stamp(buf []byte, n uint64) {
	var number [8]byte
	binary.LittleEndian.PutUint64(number[:], n)
	copy(buf, number[:])
}

// verify compares content with what file n must hold.
func (s *fileSet) verify(content []byte, n uint64) error {
	if len(content) != s.size {
		return fmt.Errorf("file %d has %d bytes, not %d", n, len(content), s.size)
	}
	var number [8]byte
	binary.LittleEndian.PutUint64(number[:], n)
	at := min(len(number), s.size)
	if !bytes.Equal(content[:at], number[:at]) {
		return fmt.Errorf("file %d holds the content of another", n)
	}
	if got, want := crc32.Checksum(content[at:], castagnoli), crc32.Checksum(s.block[at:], castagnoli); got != want {
		return fmt.Errorf("file %d has crc32c %08x, not %08x", n, got, want)
	}
	return nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// operation does one thing on a worker's connection. It returns the content
// bytes moved, and the code of a failure ("" when the answer was right).
type operation func(w *worker, n uint64) (moved int64, code string)

// put stores file n. Numbers of acknowledged files are kept for later reads.
func put(s *fileSet) operation {
	header := s.header()
	return func(w *worker, n uint64) (int64, string) {
		body := w.content(s)
		s.stamp(body, n)
		a, err := w.conn.do(request{method: "PUT", path: s.path(n) + s.sync, header: header, body: body})
		if code := failure(a, err, 201, 200); code != "" {
			return 0, code
		}
		w.stored = append(w.stored, n)
		return int64(s.size), ""
	}
}

// get reads stored files at random and verifies every verifyEvery-th.
func get(s *fileSet, stored []uint64, verifyEvery uint64) operation {
	return func(w *worker, n uint64) (int64, string) {
		target := stored[w.random.Uint64N(uint64(len(stored)))]
		a, err := w.conn.do(request{method: "GET", path: s.path(target)})
		if code := failure(a, err, 200); code != "" {
			return 0, code
		}
		if a.length != int64(s.size) {
			return 0, codeWrongContent
		}
		if n%verifyEvery == 0 && s.verify(a.body, target) != nil {
			return 0, codeWrongContent
		}
		return a.length, ""
	}
}

// mixed reads three times out of four and stores otherwise.
func mixed(s *fileSet, stored []uint64, verifyEvery uint64) operation {
	read := get(s, stored, verifyEvery)
	write := put(s)
	return func(w *worker, n uint64) (int64, string) {
		if w.random.Uint64N(4) > 0 {
			return read(w, n)
		}
		return write(w, n)
	}
}

// remove deletes each stored file once; n runs over them. A deletion moves no content.
func remove(s *fileSet, stored []uint64) operation {
	return func(w *worker, n uint64) (int64, string) {
		a, err := w.conn.do(request{method: "DELETE", path: s.path(stored[n])})
		return 0, failure(a, err, 204)
	}
}

// list reads pages of 100 files, each the first of a directory that holds a
// stored file drawn at random.
func list(s *fileSet, stored []uint64) operation {
	return func(w *worker, _ uint64) (int64, string) {
		dir := stored[w.random.Uint64N(uint64(len(stored)))] % uint64(s.spread)
		path := filesRoute + "?limit=100&prefix=" + s.prefix + "d" + strconv.FormatUint(dir, 10) + "/"
		a, err := w.conn.do(request{method: "GET", path: path})
		if code := failure(a, err, 200); code != "" {
			return 0, code
		}
		if !bytes.Contains(a.body, []byte(`"path"`)) {
			return 0, codeWrongContent
		}
		return a.length, ""
	}
}

// fetch gets the same path again and again, and drops the answer.
func fetch(path string) operation {
	return func(w *worker, _ uint64) (int64, string) {
		a, err := w.conn.do(request{method: "GET", path: path, sink: io.Discard})
		return a.length, failure(a, err, 200)
	}
}

// Codes of failures that the server did not name.
const (
	codeNoAnswer     = "no_answer"
	codeWrongContent = "wrong_content"
)

// failure names what went wrong: the code of the error answer, or the status.
func failure(a answer, err error, wanted ...int) string {
	if err != nil {
		return codeNoAnswer
	}
	if slices.Contains(wanted, a.status) {
		return ""
	}
	_, rest, found := bytes.Cut(a.body, []byte(`"code":"`))
	if code, _, closed := bytes.Cut(rest, []byte(`"`)); found && closed {
		return string(code)
	}
	return "status_" + strconv.Itoa(a.status)
}

// putBatch stores items files in one request, as a tar archive.
func putBatch(s *fileSet, items int) operation {
	return postBatch(s, items, "application/x-tar", s.archive)
}

// postBatch sends the same body to a new directory each time, so that building it takes no CPU from the server.
func postBatch(s *fileSet, items int, contentType string, write func(io.Writer, int) error) operation {
	header := s.header() + "Content-Type: " + contentType + "\r\n"
	var body bytes.Buffer
	err := write(&body, items)
	return func(w *worker, n uint64) (int64, string) {
		if err != nil {
			return 0, err.Error()
		}
		path := "/api/v1/storage/batch?prefix=" + s.prefix + "b" + strconv.FormatUint(n, 10) + "/"
		a, err := w.conn.do(request{method: "POST", path: path, header: header, body: body.Bytes()})
		if code := failure(a, err, 200); code != "" {
			return 0, code
		}
		if !bytes.HasSuffix(a.body, []byte(`"stored":`+strconv.Itoa(items)+`,"failed":0}`+"\n")) {
			return 0, "items_failed"
		}
		return int64(s.size) * int64(items), ""
	}
}

// archive writes the first files as a tar archive; their paths begin below the set's prefix.
func (s *fileSet) archive(w io.Writer, items int) error {
	out := tar.NewWriter(w)
	content := append([]byte(nil), s.block...)
	for n := range uint64(items) {
		s.stamp(content, n)
		if err := out.WriteHeader(&tar.Header{
			Typeflag: tar.TypeReg, Name: s.itemName(n), Mode: 0o644, Size: int64(s.size),
		}); err != nil {
			return err
		}
		if _, err := out.Write(content); err != nil {
			return err
		}
	}
	return out.Close()
}

// lines is archive for NDJSON.
func (s *fileSet) lines(w io.Writer, items int) error {
	out := json.NewEncoder(w)
	content := append([]byte(nil), s.block...)
	for n := range uint64(items) {
		s.stamp(content, n)
		if err := out.Encode(map[string]any{"path": s.itemName(n), "data_base64": content}); err != nil {
			return err
		}
	}
	return nil
}

func (s *fileSet) itemName(n uint64) string {
	return "d" + strconv.FormatUint(n%uint64(s.spread), 10) + "/f" + strconv.FormatUint(n, 10)
}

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
		w.buf = append(w.buf[:0], s.block...)
		w.filled = s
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
		// first is part of the seed, so that turns with different ranges also read different files.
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
		// Discard the figures of the warm-up, but still report its failures.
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
	m.ClientCPU = after.client - before.client
	m.ServerCPU = after.server - before.server
	m.ServerPeak = after.peak
	all := &m.Latency
	m.Operations = all.Count()
	m.P50 = all.Quantile(0.5)
	m.P99 = all.Quantile(0.99)
	m.P999 = all.Quantile(0.999)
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
