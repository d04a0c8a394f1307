package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"tiercel/tools/procs"
)

// rig holds the flags of every command that starts servers.
type rig struct{ binary, dataDir string }

// flags returns the flag set of a command, with --binary and --data-dir.
func (r *rig) flags(name string) *flag.FlagSet {
	flags := newFlags(name)
	flags.StringVar(&r.binary, "binary", "bin/tiercel", "the server `program`")
	flags.StringVar(&r.dataDir, "data-dir", "", "`directory` for temporary data, on the disk that is measured")
	return flags
}

// inDirectory runs fn with a new directory below parent, and removes the directory afterwards.
func inDirectory(parent string, fn func(dir string) error) error {
	dir, err := os.MkdirTemp(parent, "tiercel-bench-")
	if err != nil {
		return fmt.Errorf("make a data directory: %w", err)
	}
	err = fn(dir)
	return errors.Join(err, os.RemoveAll(dir))
}

// withServer runs fn with a new server that has the given extra flags.
func (r *rig) withServer(fn func(s *server) error, flags ...string) error {
	return inDirectory(r.dataDir, func(dir string) error { return r.withServerIn(dir, fn, flags...) })
}

// withServerIn is withServer in a given directory, which it leaves there.
func (r *rig) withServerIn(dir string, fn func(s *server) error, flags ...string) error {
	pprof, err := freeAddress()
	if err != nil {
		return err
	}
	if err = os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	s := &server{dir: dir, data: filepath.Join(dir, "data"), pprof: pprof}
	s.command = append([]string{
		r.binary, "server", "--data-dir", s.data, "--http", "127.0.0.1:0", "--rpc", "127.0.0.1:0",
		"--log-level", "warn", "--pprof", pprof,
	}, flags...)
	// The workloads request tiers explicitly, which needs a licence. Not every measured program can issue one.
	if license := filepath.Join(dir, "license.txt"); procs.IssueLicense(r.binary, "enterprise", license) == nil {
		s.command = append(s.command, "--license", license)
	}
	if err := s.start(); err != nil {
		return err
	}
	err = fn(s)
	return errors.Join(err, s.stop())
}

// server is a child process that prints a ready line.
type server struct {
	process
	child       *procs.Process
	command     []string
	workDir     string        // of the process; empty: that of the bench
	dir, data   string        // a temporary directory, and the data directory in it
	http, pprof string        // host:port
	started     time.Duration // from the start of the process to its ready line
}

// readyTimeout is how long a server may take to load or save a large catalog.
const readyTimeout = 30 * time.Minute

// start starts or restarts the server, and waits until it is ready.
func (s *server) start() (err error) {
	cmd := exec.Command(s.command[0], s.command[1:]...)
	begin := time.Now()
	cmd.Dir = s.workDir
	cmd.Stderr = os.Stderr
	if s.child, err = procs.Launch(cmd); err == nil {
		s.http, err = s.child.WaitReady(readyTimeout)
	}
	if err != nil {
		s.child.Kill()
		return fmt.Errorf("start %s: %w", s.command[0], err)
	}
	s.pid = s.child.PID()
	s.started = time.Since(begin)
	return nil
}

func (s *server) stop() error {
	if err := s.child.Stop(readyTimeout); err != nil {
		return fmt.Errorf("the server %w", err)
	}
	return nil
}

func (s *server) kill() error {
	s.child.Kill()
	return nil
}

// freeAddress returns a loopback address whose port is unused.
func freeAddress() (string, error) {
	ports, err := procs.FreePorts(1)
	if err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	return fmt.Sprintf("127.0.0.1:%d", ports[0]), nil
}

// saveProfile writes a CPU profile of the next seconds to a file.
func saveProfile(ctx context.Context, pprof string, length time.Duration, name string) error {
	encoded, err := fetchProfile(ctx, pprof, length)
	if err != nil {
		return err
	}
	return os.WriteFile(name, encoded, 0o644)
}

// fetchProfile returns a CPU profile of the next seconds.
func fetchProfile(ctx context.Context, pprof string, length time.Duration) ([]byte, error) {
	c := newConn(pprof, length+30*time.Second)
	defer c.close()
	defer context.AfterFunc(ctx, c.close)()
	seconds := max(1, int(length.Seconds()))
	a, err := c.do(request{method: "GET", path: fmt.Sprintf("/debug/pprof/profile?seconds=%d", seconds)})
	if err != nil || a.status != 200 {
		return nil, errors.Join(fmt.Errorf("fetch a CPU profile from %s: status %d: %s", pprof, a.status, a.body), err)
	}
	return a.body, nil
}

// process reads the statistics of a running process. They are available only on Linux.
type process struct{ pid int }

// memory reads one size of /proc/<pid>/status in bytes: VmRSS (current) or VmHWM (peak).
func (p *process) memory(name string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid))
	if err != nil {
		return 0, fmt.Errorf("read the server's memory: %w", err)
	}
	return parseStatus(string(text), name)
}

func parseStatus(text, name string) (int64, error) {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, name+":"); ok {
			fields := strings.Fields(rest)
			if len(fields) == 2 && fields[1] == "kB" {
				n, err := strconv.ParseInt(fields[0], 10, 64)
				return n << 10, err
			}
		}
	}
	return 0, fmt.Errorf("the process status has no %s", name)
}

// resetPeak begins a new VmHWM. Where that is not permitted the peak is that of
// the process's life, which is never too low.
func (p *process) resetPeak() {
	// 5 resets the peak to the current resident size; see proc(5).
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", p.pid), []byte("5"), 0)
}

// ownCPU is the processor time of this process.
func ownCPU() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// diskUsage returns the allocated and the apparent size of the files under dir.
func diskUsage(dir string) (allocated, apparent int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			allocated += stat.Blocks * 512
		}
		if !entry.IsDir() {
			apparent += info.Size()
		}
		return nil
	})
	if err != nil {
		return 0, 0, fmt.Errorf("measure the data directory: %w", err)
	}
	return allocated, apparent, nil
}

// work is a workload of a comparison.
type work struct {
	key         string // of --work
	name        string
	connections int
	nodes       int
	size        int    // of each file
	reads       uint64 // files that are stored first, to be read; 0: it writes
	files       int    // carried by one request
	tier        int    // 0: tier 1
	ndjson      bool   // a batch is NDJSON, not tar
	s3          bool   // requests use S3, with unsigned payloads
	keyed       bool   // each request has an Idempotency-Key, as those of our clients do
	rule        string // fields of an encoding rule for its files
}

// works are all workloads. Writes are of tier 1: durable when they are acknowledged.
var works = []work{
	{key: "put4k", name: "PUT 4 KiB", connections: 64, nodes: 1, size: 4 << 10, files: 1},
	{key: "put4k16", name: "PUT 4 KiB", connections: 16, nodes: 1, size: 4 << 10, files: 1},
	{key: "get4k", name: "GET 4 KiB", connections: 64, nodes: 1, size: 4 << 10, files: 1, reads: 4000},
	{key: "put8m", name: "PUT 8 MiB", connections: 4, nodes: 1, size: 8 << 20, files: 1},
	{key: "get8m", name: "GET 8 MiB", connections: 4, nodes: 1, size: 8 << 20, files: 1, reads: 16},
	{key: "far64m", name: "GET 64 MiB, one copy in three nodes", connections: 1, nodes: 3, size: 64 << 20, files: 1,
		reads: 6, tier: 3},
	{key: "put64m", name: "PUT 64 MiB", connections: 1, nodes: 1, size: 64 << 20, files: 1},
	{key: "batch4k", name: "POST /batch, 1,000 × 4 KiB", connections: 1, nodes: 1, size: 4 << 10, files: 1000},
	{key: "ndjson4k", name: "POST /batch, 1,000 × 4 KiB, NDJSON", connections: 1, nodes: 1, size: 4 << 10, files: 1000,
		ndjson: true},
	{key: "cluster8m", name: "PUT 8 MiB, three nodes", connections: 3, nodes: 3, size: 8 << 20, files: 1},
	{key: "cluster4k", name: "PUT 4 KiB, three nodes", connections: 64, nodes: 3, size: 4 << 10, files: 1},
	{key: "put4kkey", name: "PUT 4 KiB with a key", connections: 64, nodes: 1, size: 4 << 10, files: 1, keyed: true},
	{key: "batch4kkey", name: "POST /batch, 1,000 × 4 KiB with a key", connections: 1, nodes: 1, size: 4 << 10,
		files: 1000, keyed: true},
	{key: "cluster4kkey", name: "PUT 4 KiB with a key, three nodes", connections: 64, nodes: 3, size: 4 << 10,
		files: 1, keyed: true},
	{key: "clusterget4k", name: "GET 4 KiB, three nodes", connections: 64, nodes: 3, size: 4 << 10, files: 1,
		reads: 4000},
	{key: "s3put4k", name: "PUT 4 KiB over S3", connections: 64, nodes: 1, size: 4 << 10, files: 1, s3: true},
	{key: "s3six4k", name: "PUT 4 KiB over S3, six nodes", connections: 64, nodes: 6, size: 4 << 10, files: 1,
		s3: true},
	{key: "codedput64m", name: "PUT 64 MiB, 4+2 on six nodes", connections: 2, nodes: 6, size: 64 << 20, files: 1,
		rule: codedRule},
	// Six times as many files as fit into a node's read cache.
	{key: "codedget64m", name: "GET 64 MiB, 4+2 on six nodes", connections: 2, nodes: 6, size: 64 << 20, files: 1,
		reads: 24, rule: codedRule},
}

func workKeys() []string {
	var keys []string
	for _, w := range works {
		keys = append(keys, w.key)
	}
	return keys
}

// worksByKey reads the list of --work.
func worksByKey(list string) ([]work, error) {
	var chosen []work
	for key := range strings.SplitSeq(list, ",") {
		i := slices.Index(workKeys(), strings.TrimSpace(key))
		if i < 0 {
			return nil, fmt.Errorf("there is no workload %q", key)
		}
		chosen = append(chosen, works[i])
	}
	return chosen, nil
}

// runsOn reports whether a program can run the workload. SeaweedFS runs as one process, and takes no batches. Neither
// it nor the floor is started with S3, or has encoding rules.
func (w work) runsOn(p program) bool {
	if p.weed {
		return w.nodes == 1 && w.files == 1 && !w.s3
	}
	return !p.floor || (!w.s3 && w.rule == "")
}

// operation is one request; stored are the files that can be read.
func (w work) operation(set *fileSet, stored []uint64) operation {
	switch {
	case w.keyed:
		// w is a copy, so this only makes the recursive call return the operation without a key.
		w.keyed = false
		return withKey(w.operation(set, stored))
	case w.reads > 0:
		return get(set, stored, 16)
	case w.ndjson:
		return postBatch(set, w.files, "application/x-ndjson", set.lines)
	case w.files > 1:
		return putBatch(set, w.files)
	}
	return put(set)
}

// withKey gives each request of an operation a random Idempotency-Key.
func withKey(op operation) operation {
	return func(w *worker, n uint64) (int64, string) {
		w.conn.header = "Idempotency-Key: " + rand.Text() + "\r\n"
		return op(w, n)
	}
}
