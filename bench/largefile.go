package main

import (
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"time"
)

// stream generates content of any length: a repeated random block, stamped with its offset. It keeps a checksum of the
// bytes read.
type stream struct {
	block []byte
	at    int64
	sum   hash.Hash32
}

func newStream() *stream {
	s := &stream{block: make([]byte, 1<<20), sum: crc32.New(castagnoli)}
	fillRandom(s.block, 3)
	return s
}

// Read never ends; the caller takes as much as it wants.
func (s *stream) Read(p []byte) (int, error) {
	within := s.at % int64(len(s.block))
	if within == 0 {
		binary.LittleEndian.PutUint64(s.block, uint64(s.at))
	}
	n := copy(p, s.block[within:])
	s.at += int64(n)
	s.sum.Write(p[:n])
	return n, nil
}

// putStream stores size bytes of a stream as file n. open makes the stream.
func putStream(s *fileSet, size int64, open func() *stream) operation {
	return func(w *worker, n uint64) (int64, string) {
		a, err := w.conn.do(request{method: "PUT", path: s.path(n), header: s.header(), stream: open(), size: size})
		return size, failure(a, err, 201, 200)
	}
}

// getStream copies file n to sink, and checks its size.
func getStream(s *fileSet, size int64, sink io.Writer) operation {
	return func(w *worker, n uint64) (int64, string) {
		a, err := w.conn.do(request{method: "GET", path: s.path(n), sink: sink})
		if code := failure(a, err, 200); code != "" || a.length == size {
			return size, code
		}
		return 0, codeWrongContent
	}
}

func largeFileCommand(w io.Writer, arguments []string) error {
	var r rig
	flags, size := r.flags("largefile"), byteSize(5<<30)
	flags.Var(&size, "size", "of the file")
	tier := flags.Int("tier", 1, "1, 2 or 3")
	if err := parse(flags, arguments); err != nil {
		return err
	}
	fmt.Fprintln(w, machine())
	return r.withServer(func(s *server) error { return exchangeLargeFile(w, s.http, &s.process, int64(size), *tier) })
}

// exchangeLargeFile stores one file, reads it back and compares checksums.
func exchangeLargeFile(w io.Writer, addr string, server *process, size int64, tier int) error {
	set, sent, received := newFileSet("/bench/large/", 0, tier, 1), newStream(), crc32.New(castagnoli)
	var results []measurement
	for _, l := range []loop{
		{name: "put " + sizeName(size), sync: syncMode(tier), op: putStream(set, size, func() *stream { return sent })},
		{name: "get " + sizeName(size), sync: "–", op: getStream(set, size, received)},
	} {
		l.addr, l.server, l.connections, l.count, l.timeout = addr, server, 1, 1, time.Hour
		m, err := l.runWithoutFailures()
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		results = append(results, m)
	}
	if sent.sum.Sum32() != received.Sum32() {
		return fmt.Errorf("the file came back with crc32c %08x, not %08x", received.Sum32(), sent.sum.Sum32())
	}
	fmt.Fprintf(w, "verified: crc32c %08x\n\n", received.Sum32())
	return table(w, results)
}
