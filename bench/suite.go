package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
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
	l.onMeasuring = func() { go func() { fetched <- fetchProfile(ctx, pprof, l.duration, profile) }() }
	m, err := l.run()
	if err != nil {
		return m, err
	}
	return m, <-fetched
}
