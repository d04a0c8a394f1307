package main

import (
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
	curl, url := &loader{name: fmt.Sprintf("%d × curl", b.shards)}, "http://"+s.http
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
	c, shardBytes := newConn(s.http, time.Hour), int64(b.size)/int64(b.shards)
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
	peaks, errs, began := make([]int64, len(l.commands)), make([]error, len(l.commands)), time.Now()
	for i, command := range l.commands {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Dir, cmd.Stderr = dir, os.Stderr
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
		got, want := crc32.New(castagnoli), crc32.New(castagnoli)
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
