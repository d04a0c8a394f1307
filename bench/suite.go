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
	"strings"
	"time"

	"tiercel/internal/loadgen"
)

// suite runs the standard set: baselines first, then each workload on the same server.
type suite struct {
	rig
	duration, warmUp time.Duration
	profiles         string // directory for CPU profiles of the server; "" for none
	server           *server
	results          []measurement
}

func suiteCommand(ctx context.Context, w io.Writer, arguments []string) error {
	var s suite
	flags := s.flags("suite")
	flags.DurationVar(&s.duration, "duration", 10*time.Second, "of each workload")
	flags.DurationVar(&s.warmUp, "warm-up", 2*time.Second, "of each workload, not measured")
	flags.StringVar(&s.profiles, "profile", "", "`directory` for CPU profiles of the server, one a workload")
	if err := parse(flags, arguments, "duration"); err != nil {
		return err
	}
	if s.profiles != "" {
		if err := os.MkdirAll(s.profiles, 0o755); err != nil {
			return fmt.Errorf("make the directory for profiles: %w", err)
		}
	}
	err := inDirectory(s.dataDir, s.baselines)
	if err == nil {
		err = s.withServer(func(started *server) error {
			s.server = started
			if err := s.small(ctx); err != nil {
				return err
			}
			return s.large(ctx)
		})
	}
	fmt.Fprintln(w, machine())
	return errors.Join(err, table(w, s.results))
}

// baselines measures the machine without Tiercel.
func (s *suite) baselines(dir string) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the bench itself: %w", err)
	}
	echoServer := &server{command: []string{self, "echo"}}
	if err := echoServer.start(); err != nil {
		return err
	}
	defer echoServer.child.Kill()
	set := newFileSet("/bench/echo/", 4<<10, 0, 64)
	bare := loop{
		name: "baseline: HTTP alone (fasthttp), 4 KiB", sync: "none", addr: echoServer.http, connections: 64,
		warmUp: s.warmUp, duration: s.duration, op: put(set),
		server: &echoServer.process,
	}
	bareGet := bare
	bareGet.name = "baseline: HTTP alone, GET of 4 KiB"
	bareGet.op = fetch(set.path(0))
	for _, measure := range []func() (measurement, error){
		bare.run, bareGet.run,
		func() (measurement, error) { return runAppender(dir, 4<<10, 64, s.warmUp, s.duration) },
		func() (measurement, error) { return runSequential(dir, s.duration) },
	} {
		m, err := measure()
		if err != nil {
			return err
		}
		s.add(m)
	}
	return nil
}

// small measures everything about files of 4 KiB.
func (s *suite) small(ctx context.Context) error {
	var kept measurement
	var keptSet *fileSet
	for _, c := range []struct{ tier, connections int }{{1, 16}, {1, 64}, {1, 256}, {3, 64}} {
		set := newFileSet(fmt.Sprintf("/bench/t%dc%d/", c.tier, c.connections), 4<<10, c.tier, 64)
		m, err := s.run(ctx, loop{
			name: "put 4 KiB", sync: syncMode(c.tier), connections: c.connections,
			warmUp: s.warmUp, duration: s.duration, op: put(set),
		})
		if err != nil {
			return err
		}
		// The reads, listings and deletions below use the files of this run.
		if c.tier == 1 && c.connections == 64 {
			kept = m
			keptSet = set
		}
	}
	if len(kept.stored) == 0 {
		return errors.New("nothing was stored, so there is nothing to read")
	}
	for _, l := range []loop{
		// The PUTs of the mixed workload use high numbers, so that they overwrite no file that is being read.
		{name: "get 4 KiB", sync: "–", op: get(keptSet, kept.stored, 16)},
		{name: "mixed 3 get : 1 put, 4 KiB", sync: syncMode(1), op: mixed(keptSet, kept.stored, 16), first: 1 << 40},
		{name: "list, pages of 100", sync: "–", op: list(keptSet, kept.stored)},
	} {
		l.connections = 64
		l.warmUp = s.warmUp
		l.duration = s.duration
		if _, err := s.run(ctx, l); err != nil {
			return err
		}
	}
	_, err := s.run(ctx, loop{
		name: "delete 4 KiB", sync: "log fsynced", connections: 64, op: remove(keptSet, kept.stored),
		count: uint64(len(kept.stored)),
	})
	return err
}

// large measures files of 8 MiB.
func (s *suite) large(ctx context.Context) error {
	set := newFileSet("/bench/large/", 8<<20, 1, 4)
	m, err := s.run(ctx, loop{
		name: "put 8 MiB", sync: syncMode(1), connections: 4,
		warmUp: s.warmUp, duration: s.duration, op: put(set),
	})
	if err != nil {
		return err
	}
	if len(m.stored) == 0 {
		return errors.New("nothing was stored, so there is nothing to read")
	}
	_, err = s.run(ctx, loop{
		name: "get 8 MiB", sync: "–", connections: 4,
		warmUp: s.warmUp, duration: s.duration, op: get(set, m.stored, 16),
	})
	return err
}

// run runs one loop on the server, with a profile when wanted.
func (s *suite) run(ctx context.Context, l loop) (measurement, error) {
	if err := ctx.Err(); err != nil {
		return measurement{}, err
	}
	l.addr = s.server.http
	l.server = &s.server.process
	profile := ""
	if s.profiles != "" {
		name := strings.NewReplacer(" ", "-", ",", "", ":", "to").Replace(l.name)
		profile = filepath.Join(s.profiles,
			fmt.Sprintf("%02d-%s-c%d.pprof", len(s.results), name, l.connections))
	}
	m, err := l.runProfiled(ctx, s.server.pprof, profile)
	if err != nil {
		return m, err
	}
	s.add(m)
	return m, nil
}

func (s *suite) add(m measurement) {
	operations, _ := m.throughput()
	fmt.Fprintf(os.Stderr,
		"%s, %d connections: %.0f/s, errors %s\n", m.Name, m.Connections, operations, m.failureList())
	s.results = append(s.results, m)
}

// runProfiled runs the loop and, when profile names a file, fetches a CPU
// profile of its measured part meanwhile.
func (l loop) runProfiled(ctx context.Context, pprof, profile string) (measurement, error) {
	if profile == "" || l.duration == 0 {
		return l.run()
	}
	fetched := make(chan error, 1)
	l.onMeasuring = func() { go func() { fetched <- saveProfile(ctx, pprof, l.duration, profile) }() }
	m, err := l.run()
	if err != nil {
		return m, err
	}
	return m, <-fetched
}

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
