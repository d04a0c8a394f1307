package main

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"tiercel/internal/loadgen"
)

// directoryCommand times 'tiercel put' of a directory of small files: to a new path, and again unchanged.
func directoryCommand(ctx context.Context, w io.Writer, arguments []string) error {
	var r rig
	flags := r.flags("directory")
	size := byteSize(4 << 10)
	files := flags.Int("files", 20_000, "in the directory")
	rounds := flags.Int("rounds", 3, "each to a new path")
	flags.Var(&size, "size", "of each file")
	if err := parse(flags, arguments); err != nil {
		return err
	}
	fmt.Fprintln(w, machine())
	return r.withServer(func(s *server) error {
		source := filepath.Join(s.dir, "source")
		if err := writeDirectory(source, *files, int(size)); err != nil {
			return err
		}
		for run := range 2 * *rounds {
			// Two runs share a target, so the second finds all files unchanged.
			target := fmt.Sprint("/models/", run/2)
			put := exec.CommandContext(ctx, r.binary, "put", source, target, "--server", s.http, "--output", "json")
			out, err := put.Output()
			var sum struct{ Files, Seconds float64 }
			if err == nil {
				err = json.Unmarshal(out, &sum)
			}
			if err != nil {
				return fmt.Errorf("tiercel put: %w: %.500s", err, out)
			}
			fmt.Fprintf(w, "%-5s %6.0f of %d files sent in %5.2f s; CPU of the client %.2f s\n",
				[]string{"new", "again"}[run%2], sum.Files, *files, sum.Seconds,
				(put.ProcessState.UserTime() + put.ProcessState.SystemTime()).Seconds())
		}
		return nil
	})
}

func writeDirectory(dir string, files, size int) error {
	content := loadgen.Random(size)
	err := os.Mkdir(dir, 0o777)
	for i := 0; i < files && err == nil; i++ {
		err = os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".bin")), content, 0o666)
	}
	return err
}

// newStream returns content that does not end; the caller takes as much as it wants.
func newStream() io.Reader { return loadgen.Content(0, math.MaxInt64) }

// putStream stores size bytes of a stream as file n. open makes the stream.
func putStream(s *fileSet, size int64, open func() io.Reader) operation {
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
	flags := r.flags("largefile")
	size := byteSize(5 << 30)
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
	// The set supplies only the path and the tier. Its size is 0, because the content is streamed.
	set := newFileSet("/bench/large/", 0, tier, 1)
	sent := crc32.New(castagnoli)
	received := crc32.New(castagnoli)
	open := func() io.Reader { return io.TeeReader(newStream(), sent) }
	var results []measurement
	for _, l := range []loop{
		{name: "put " + sizeName(size), sync: syncMode(tier), op: putStream(set, size, open)},
		{name: "get " + sizeName(size), sync: "–", op: getStream(set, size, received)},
	} {
		l.addr = addr
		l.server = server
		l.connections = 1
		l.count = 1
		l.timeout = time.Hour
		m, err := l.runWithoutFailures()
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		results = append(results, m)
	}
	if sent.Sum32() != received.Sum32() {
		return fmt.Errorf("the file came back with crc32c %08x, not %08x", received.Sum32(), sent.Sum32())
	}
	fmt.Fprintf(w, "verified: crc32c %08x\n\n", received.Sum32())
	return table(w, results)
}
