package main

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"tiercel/internal/loadgen"
)

// releaseBench measures how long it takes to publish a release, and to load one.
type releaseBench struct {
	rig
	large, size           byteSize
	files, shards, rounds int
	many                  int
	python, pythonPath    string

	out io.Writer
}

// stagingDir is where the files of each release are stored before it is published.
const stagingDir = "/models/staging/"

func releasesCommand(ctx context.Context, w io.Writer, arguments []string) error {
	b := &releaseBench{out: w, large: 1 << 30, size: 4 << 30}
	flags := b.flags("releases")
	flags.Var(&b.large, "large", "size of the release whose publishing is compared with that of 1 MiB")
	flags.IntVar(&b.files, "files", 10_000, "in the release of many files")
	flags.IntVar(&b.many, "many", 0, "only measure how renames and a publish of so many `files` delay another tenant")
	flags.Var(&b.size, "size", "of the model that is loaded")
	flags.IntVar(&b.shards, "shards", 8, "files of the model, and of the releases of 1 MiB and of --large")
	flags.IntVar(&b.rounds, "rounds", 3, "of each measurement")
	flags.StringVar(&b.python, "python", "python3", "the Python `program`")
	flags.StringVar(&b.pythonPath, "python-path", "clients/python", "`directory` that has the package tiercel")
	if err := parse(flags, arguments, "large", "files", "size", "shards", "rounds"); err != nil {
		return err
	}
	fmt.Fprintln(w, machine())
	if b.many > 0 {
		return b.withServer(b.delays)
	}
	if err := b.withServer(b.publishing); err != nil {
		return err
	}
	return b.withServer(func(s *server) error { return b.loading(ctx, s) })
}

// publishing times the publish request alone. Each round replaces all files of the previous one.
func (b *releaseBench) publishing(s *server) error {
	c := newConn(s.http, time.Hour)
	defer c.close()
	fmt.Fprint(b.out, "| publish | files | median ms | slowest ms |\n|---|--:|--:|--:|\n")
	for i, release := range []struct {
		files int
		size  int64
		stage func(c *conn, round, files int, fileBytes int64) error
	}{
		{b.shards, 1 << 20, stageShards},
		{b.shards, int64(b.large), stageShards},
		{b.files, int64(b.files) << 10, stageBatches},
	} {
		var ms []float64
		for round := range b.rounds {
			if err := release.stage(c, round, release.files, release.size/int64(release.files)); err != nil {
				return err
			}
			began := time.Now()
			if err := publish(c, fmt.Sprint("/models/m", i), round, release.files); err != nil {
				return err
			}
			ms = append(ms, 1000*time.Since(began).Seconds())
		}
		fmt.Fprintf(b.out, "| %s | %d | %.1f | %.1f |\n",
			sizeName(release.size), release.files, median(ms), slices.Max(ms))
	}
	return nil
}

func shardName(i int) string { return fmt.Sprintf("model-%05d.safetensors", i) }

// stageShards stores each file with one PUT.
func stageShards(c *conn, round, files int, fileBytes int64) error {
	for i := range files {
		a, err := c.do(request{
			method: "PUT", path: filesRoute + stagingDir + shardName(i), size: fileBytes,
			// Each round has new content, so that no file equals that of the previous release.
			stream: loadgen.Content(uint64(round*files+i), fileBytes),
		})
		if code := failure(a, err, 201); code != "" {
			return fmt.Errorf("stage %s: %s", shardName(i), code)
		}
	}
	return nil
}

// stageBatches stores small files in tar archives.
func stageBatches(c *conn, round, files int, fileBytes int64) error {
	const batchFiles = 1000
	for first := 0; first < files; first += batchFiles {
		var archive bytes.Buffer
		out := tar.NewWriter(&archive)
		for i := first; i < min(first+batchFiles, files); i++ {
			// Close reports any error.
			_ = out.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: shardName(i), Mode: 0o644, Size: fileBytes})
			_, _ = io.Copy(out, loadgen.Content(uint64(round*files+i), fileBytes))
		}
		if err := out.Close(); err != nil {
			return err
		}
		a, err := c.do(request{
			method: "POST", path: "/api/v1/storage/batch?prefix=" + stagingDir,
			header: "Content-Type: application/x-tar\r\n", body: archive.Bytes(),
		})
		if code := failure(a, err, 200); code != "" {
			return fmt.Errorf("stage a batch: %s", code)
		}
	}
	return nil
}

// publish makes the staged files a release. The server rejects it if a file is missing.
func publish(c *conn, directory string, round, files int) error {
	a, err := c.do(request{
		method: "POST", path: "/api/v1/storage/releases", header: "Content-Type: application/json\r\n",
		body: fmt.Appendf(nil, `{"directory":%q,"name":"v%d","from":%q,"expect_files":%d}`,
			directory, round, stagingDir, files),
	})
	if code := failure(a, err, 201); code != "" {
		return fmt.Errorf("publish %s: %s: %.500s", directory, code, a.body)
	}
	return nil
}

const (
	modelDir = "/models/llm"
	localDir = "llm" // a loader creates it in its working directory
)

// loader is one way to download the model, with its results.
type loader struct {
	name     string
	commands [][]string // run concurrently
	seconds  []float64  // of each round
	peak     int64      // bytes, summed over the commands
}

// loaders returns curl first.
func (b *releaseBench) loaders(s *server) ([]*loader, error) {
	binary, err := filepath.Abs(b.binary)
	if err != nil {
		return nil, err
	}
	curl := &loader{name: fmt.Sprintf("%d × curl", b.shards)}
	url := "http://" + s.http
	for i := range b.shards {
		curl.commands = append(curl.commands, []string{
			"curl", "--silent", "--show-error", "--fail", "--create-dirs", "--output", localDir + "/" + shardName(i),
			url + filesRoute + modelDir + "/" + shardName(i),
		})
	}
	pythonPath, err := filepath.Abs(b.pythonPath)
	script := fmt.Sprintf("import sys; sys.path.insert(0, %q); import tiercel; "+
		"tiercel.Client(%q).download_release(%q, %q)", pythonPath, url, modelDir, localDir)
	return []*loader{
		curl,
		{name: "tiercel get", commands: [][]string{
			{binary, "get", modelDir, localDir, "--release", "latest", "--server", url, "--quiet"},
		}},
		{name: "download_release", commands: [][]string{{b.python, "-c", script}}},
	}, err
}

// loading publishes a model, and has each loader download it in each round.
func (b *releaseBench) loading(ctx context.Context, s *server) error {
	c := newConn(s.http, time.Hour)
	shardBytes := int64(b.size) / int64(b.shards)
	defer c.close()
	if err := stageShards(c, 0, b.shards, shardBytes); err != nil {
		return err
	}
	if err := publish(c, modelDir, 0, b.shards); err != nil {
		return err
	}
	loaders, err := b.loaders(s)
	if err != nil {
		return err
	}
	for turn := range b.rounds * len(loaders) {
		l := loaders[(turn+turn/len(loaders))%len(loaders)] // each round starts with another one
		// The cost of filling the page cache depends on what has freed it, so each turn starts with a warm-up.
		warmUp := loader{commands: l.commands}
		for _, run := range []*loader{&warmUp, l} {
			if err := inDirectory(s.dir, func(dir string) error {
				// The warm-up is not verified, and its times are discarded with warmUp.
				if err := run.load(ctx, dir); err != nil || run != l {
					return err
				}
				return verifyShards(filepath.Join(dir, localDir), b.shards, shardBytes)
			}); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
		}
	}
	fmt.Fprintf(b.out, "\n| load %s in %d files | median s | slowest s | MB/s | of curl | client peak MiB |\n"+
		"|---|--:|--:|--:|--:|--:|\n", sizeName(int64(b.size)), b.shards)
	for _, l := range loaders {
		seconds := median(l.seconds)
		fmt.Fprintf(b.out, "| %s | %.2f | %.2f | %.0f | %.0f %% | %d |\n", l.name, seconds, slices.Max(l.seconds),
			float64(b.size)/1e6/seconds, 100*median(loaders[0].seconds)/seconds, l.peak>>20)
	}
	return nil
}

// load runs the commands in dir, and records their time and memory.
func (l *loader) load(ctx context.Context, dir string) error {
	if err := exec.CommandContext(ctx, "sync").Run(); err != nil { // the previous load may still keep the disk busy
		return err
	}
	var running sync.WaitGroup
	peaks := make([]int64, len(l.commands))
	errs := make([]error, len(l.commands))
	began := time.Now()
	for i, command := range l.commands {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Dir = dir
		cmd.Stderr = os.Stderr
		running.Go(func() { peaks[i], errs[i] = runWatched(cmd) })
	}
	running.Wait()
	l.seconds = append(l.seconds, time.Since(began).Seconds())
	var sum int64
	for _, peak := range peaks {
		sum += peak
	}
	l.peak = max(l.peak, sum)
	return errors.Join(errs...)
}

// runWatched runs a command and returns its peak memory in bytes. It polls, because the peak that getrusage reports
// for a child includes the memory of its parent.
func runWatched(cmd *exec.Cmd) (peak int64, err error) {
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case err := <-ended:
			return peak, err
		case <-time.After(20 * time.Millisecond):
			now, _ := (&process{pid: cmd.Process.Pid}).memory("VmHWM") // 0 once it has exited
			peak = max(peak, now)
		}
	}
}

// verifyShards compares the downloaded files with those that were staged.
func verifyShards(dir string, shards int, shardBytes int64) error {
	for i := range shards {
		f, err := os.Open(filepath.Join(dir, shardName(i)))
		if err != nil {
			return err
		}
		got := crc32.New(castagnoli)
		want := crc32.New(castagnoli)
		_, _ = io.Copy(want, loadgen.Content(uint64(i), shardBytes)) // never fails
		_, err = io.Copy(got, f)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
		if got.Sum32() != want.Sum32() {
			return fmt.Errorf("%s came back with crc32c %08x, not %08x", shardName(i), got.Sum32(), want.Sum32())
		}
	}
	return nil
}

// delays measures another tenant's PUTs while the server is idle, publishes --many files, and renames --files files.
func (b *releaseBench) delays(s *server) error {
	const idleTime = 10 * time.Second
	c := newConn(s.http, time.Hour)
	defer c.close()
	if err := stageBatches(c, 0, b.many, 100); err != nil {
		return err
	}
	fmt.Fprint(b.out, "\n| PUTs of another tenant | seconds | PUT/s | p50 ms | p99 ms | slowest ms |\n"+
		"|---|--:|--:|--:|--:|--:|\n")
	if err := b.putsDuring(s, "idle", func() error { time.Sleep(idleTime); return nil }); err != nil {
		return err
	}
	if err := b.putsDuring(s, fmt.Sprintf("during a publish of %d files", b.many), func() error {
		return publish(c, "/models/many", 0, b.many)
	}); err != nil {
		return err
	}
	if err := stageBatches(c, 1, b.files, 100); err != nil {
		return err
	}
	return b.putsDuring(s, fmt.Sprintf("during renames of %d files", b.files), func() error { return renames(s) })
}

// renames repeats the most expensive request from many connections: it moves the staged files back and forth.
func renames(s *server) error {
	const connections, length = 16, 15 * time.Second
	var running sync.WaitGroup
	dirs := [2]string{stagingDir, "/models/renamed/"}
	errs := make([]error, connections)
	began := time.Now()
	for i := range connections {
		running.Go(func() {
			c := newConn(s.http, time.Minute)
			defer c.close()
			for n := i; errs[i] == nil && time.Since(began) < length; n++ {
				a, err := c.do(request{
					method: "POST", path: "/api/v1/storage/move", header: "Content-Type: application/json\r\n",
					body: fmt.Appendf(nil, `{"from":%q,"to":%q}`, dirs[n%2], dirs[1-n%2]),
				})
				// 404 means that another connection has just moved the files. 429 and 503 are expected under this load.
				if code := failure(a, err, 200); code != "" && !slices.Contains([]int{404, 429, 503}, a.status) {
					errs[i] = fmt.Errorf("rename: %s", code)
				}
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// putsDuring sends about a hundred PUTs of 4 KiB a second until work returns, and prints their latency.
func (b *releaseBench) putsDuring(s *server, name string, work func() error) error {
	c := newConn(s.http, time.Minute)
	defer c.close()
	done := make(chan error, 1)
	began := time.Now()
	go func() { done <- work() }()
	var puts loadgen.Histogram
	count := 0.0
	for body := make([]byte, 4<<10); len(done) == 0; time.Sleep(10 * time.Millisecond) {
		sent := time.Now()
		a, err := c.do(request{
			method: "PUT", path: fmt.Sprint(filesRoute, "/other/", sent.UnixNano()), header: "X-Tenant-ID: other\r\n",
			body: body,
		})
		if code := failure(a, err, 201); code != "" {
			return fmt.Errorf("PUT %s: %s", name, code)
		}
		puts.Record(time.Since(sent))
		count++
	}
	ms := func(q float64) float64 { return 1000 * puts.Quantile(q).Seconds() }
	seconds := time.Since(began).Seconds()
	fmt.Fprintf(b.out, "| %s | %.0f | %.0f | %.1f | %.1f | %.1f |\n",
		name, seconds, count/seconds, ms(0.5), ms(0.99), ms(1))
	return <-done
}
