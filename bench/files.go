package main

import (
	"context"
	"encoding/json"
	"errors"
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

// millionCommand stores many small files. It reports what each costs in memory and on disk, and how long the server
// takes to restart after SIGTERM and after SIGKILL.
func millionCommand(w io.Writer, arguments []string) error {
	var r rig
	flags, size := r.flags("million"), byteSize(1<<10)
	files := flags.Uint64("files", 1_000_000, "how many")
	flags.Var(&size, "size", "of each")
	connections := flags.Int("connections", 256, "that store them")
	tier := flags.Int("tier", 1, "1, 2 or 3")
	if err := parse(flags, arguments, "files", "connections"); err != nil {
		return err
	}
	fmt.Fprintln(w, machine())
	return r.withServer(func(s *server) error {
		empty, err := s.memory("VmRSS")
		if err != nil {
			return err
		}
		set := newFileSet("/bench/million/", int(size), *tier, 1000)
		m, err := loop{
			name: fmt.Sprintf("put %d files of %s", *files, sizeName(int64(size))), sync: syncMode(*tier), addr: s.http,
			connections: *connections, count: *files, op: put(set), server: &s.process,
		}.run()
		resident, memoryErr := s.memory("VmRSS")
		if err != nil {
			return err
		}
		if memoryErr != nil {
			return memoryErr
		}
		if err := table(w, []measurement{m}); err != nil {
			return err
		}
		if len(m.stored) == 0 {
			return errors.New("nothing was stored")
		}
		fmt.Fprintf(w, "\nstored: %d files, %d failed\n", len(m.stored), m.Failed())
		fmt.Fprintf(w, "server memory: %d MiB empty, %d MiB after, %d B a file\n", empty>>20, resident>>20,
			(resident-empty)/int64(len(m.stored)))
		if err := s.stop(); err != nil {
			return err
		}
		if err := restart(w, s, "a clean end", set, m.stored, empty); err != nil {
			return err
		}
		s.child.Kill()
		return restart(w, s, "a kill", set, m.stored, empty)
	})
}

// restart measures the disk of a stopped server, starts it again and reads a sample of the files back.
func restart(w io.Writer, s *server, way string, set *fileSet, stored []uint64, empty int64) error {
	allocated, apparent, err := diskUsage(s.data)
	if err != nil {
		return err
	}
	if err := s.start(); err != nil {
		return err
	}
	n := int64(len(stored))
	fmt.Fprintf(w, "disk after %s: %d MiB allocated, %d B a file; %d MiB of file lengths, %d B a file\n",
		way, allocated>>20, allocated/n, apparent>>20, apparent/n)
	resident, err := s.memory("VmRSS")
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "restart after %s: ready in %.2f s, %d MiB resident, %d B a file\n",
		way, s.started.Seconds(), resident>>20, (resident-empty)/n)
	sample := loop{addr: s.http, connections: 16, count: min(uint64(n), 10_000), op: get(set, stored, 1)}
	m, err := sample.runWithoutFailures()
	if err != nil {
		return fmt.Errorf("read the files after %s: %w", way, err)
	}
	fmt.Fprintf(w, "verified after %s: %d files\n", way, m.Operations)
	return nil
}

// directoryCommand times 'tiercel put' of a directory of small files: to a new path, and again unchanged.
func directoryCommand(ctx context.Context, w io.Writer, arguments []string) error {
	var r rig
	flags, size := r.flags("directory"), byteSize(4<<10)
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
	set, sent, received := newFileSet("/bench/large/", 0, tier, 1), crc32.New(castagnoli), crc32.New(castagnoli)
	open := func() io.Reader { return io.TeeReader(newStream(), sent) }
	var results []measurement
	for _, l := range []loop{
		{name: "put " + sizeName(size), sync: syncMode(tier), op: putStream(set, size, open)},
		{name: "get " + sizeName(size), sync: "–", op: getStream(set, size, received)},
	} {
		l.addr, l.server, l.connections, l.count, l.timeout = addr, server, 1, 1, time.Hour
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
