package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"tiercel/tools/procs"
)

// fairnessRun measures one tenant alone and next to an abusive one, by turns on one server.
type fairnessRun struct {
	rig
	uploads, idle, rounds int
	duration              time.Duration
	server                *server
	victim, abuser, watch string // Authorization lines of the tenants, and for the metrics
}

func fairnessCommand(w io.Writer, arguments []string) error {
	r := &fairnessRun{}
	flags := r.flags("fairness")
	flags.IntVar(&r.uploads, "uploads", 500, "slow uploads of the other tenant")
	flags.IntVar(&r.idle, "idle", 2000, "idle connections without a token")
	flags.IntVar(&r.rounds, "rounds", minRounds, "turns alone and under load")
	flags.DurationVar(&r.duration, "duration", time.Second, "of each workload in one turn")
	if err := parse(flags, arguments, "rounds", "duration"); err != nil {
		return err
	}
	return inDirectory(r.dataDir, func(dir string) error {
		tokens := filepath.Join(dir, "tokens.yaml")
		for scope, line := range map[string]*string{
			"--tenant=victim": &r.victim, "--tenant=abuser": &r.abuser, "--cluster": &r.watch,
		} {
			var err error
			if *line, err = r.fileToken(tokens, "read-write", scope); err != nil {
				return err
			}
		}
		return r.withServer(func(s *server) error {
			r.server = s
			return r.run(w)
		}, "--auth-tokens", tokens, "--s3", "off")
	})
}

var fairnessWorkloads = []string{"put 4 KiB", "get 4 KiB", "put 1 MiB"}

func (r *fairnessRun) run(w io.Writer) error {
	var alone, loaded [][]float64 // by round and workload
	for range r.rounds {
		rates, err := r.turn()
		if err != nil {
			return fmt.Errorf("alone: %w", err)
		}
		alone = append(alone, rates)
		stop, err := r.abuse()
		if err == nil {
			rates, err = r.turn()
		}
		if err = errors.Join(err, stop()); err != nil {
			return fmt.Errorf("under load: %w", err)
		}
		loaded = append(loaded, rates)
	}
	fmt.Fprintf(w, "%s%d slow uploads, %d idle connections; medians of %d rounds\n\n",
		machine(), r.uploads, r.idle, r.rounds)
	fmt.Fprintln(w, "| workload | alone, ops/s | under load, ops/s | kept |\n|---|--:|--:|--:|")
	for i, name := range fairnessWorkloads {
		a, l := medianAt(alone, i), medianAt(loaded, i)
		fmt.Fprintf(w, "| %s | %.0f | %.0f | %.0f %% |\n", name, a, l, 100*l/a)
	}
	return nil
}

func medianAt(rounds [][]float64, workload int) float64 {
	var rates []float64
	for _, round := range rounds {
		rates = append(rates, round[workload])
	}
	return median(rates)
}

// turn returns the victim's operations a second in each of fairnessWorkloads, on new connections.
func (r *fairnessRun) turn() (rates []float64, err error) {
	measure := func(connections int, op operation) (m measurement) {
		if err == nil {
			m, err = loop{
				addr: r.server.http, connections: connections, duration: r.duration, timeout: 30 * time.Second,
				op: sentBy(op, r.victim),
			}.runWithoutFailures()
			rates = append(rates, float64(m.Operations)/m.Seconds)
		}
		return m
	}
	small := newFileSet("/bench/small/", 4<<10, 0, 64)
	stored := measure(64, put(small)).stored
	measure(64, get(small, stored, 16))
	measure(16, put(newFileSet("/bench/large/", 1<<20, 0, 64)))
	return rates, err
}

// abuse opens the idle connections and the slow uploads, each of which sends 200 kB of 500 kB and then pauses. stop
// closes them, and returns an error if the server has ended an upload, which would make the load lighter.
func (r *fairnessRun) abuse() (stop func() error, err error) {
	var uploads, idle []net.Conn
	var sending sync.WaitGroup
	stop = func() (err error) {
		for _, c := range uploads {
			_ = c.SetReadDeadline(time.Now().Add(time.Millisecond)) // the read reports a closed connection
			if _, e := c.Read(make([]byte, 1)); !errors.Is(e, os.ErrDeadlineExceeded) {
				err = errors.New("the server has ended a slow upload")
			}
		}
		for _, c := range append(uploads, idle...) {
			_ = c.Close() // nothing was to be stored
		}
		sending.Wait()
		return errors.Join(err, r.awaitUploads(0))
	}
	content := make([]byte, 200_000)
	for i := range r.uploads {
		c, err := net.Dial("tcp", r.server.http)
		if err != nil {
			return stop, err
		}
		uploads = append(uploads, c)
		head := fmt.Appendf(nil, "PUT %s/slow/%d HTTP/1.1\r\nHost: %s\r\n%sContent-Length: 500000\r\n\r\n",
			filesRoute, i, r.server.http, r.abuser)
		sending.Go(func() { _, _ = (&net.Buffers{head, content}).WriteTo(c) }) // stop reports a failure
	}
	if err := r.awaitUploads(r.uploads); err != nil {
		return stop, err
	}
	for i := range r.idle {
		// Several addresses, so that the limit for one address does not close half of them.
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+i%4))}}
		c, err := from.Dial("tcp", r.server.http)
		if err != nil {
			return stop, err
		}
		idle = append(idle, c)
	}
	return stop, nil
}

// awaitUploads waits until the server has exactly n requests in flight, besides the one for its metrics.
func (r *fairnessRun) awaitUploads(n int) error {
	c, want := newConn(r.server.http, time.Minute), fmt.Appendf(nil, "\ntiercel_http_requests_in_flight %d\n", n+1)
	defer c.close()
	if !procs.Until(time.Minute, func() bool {
		a, err := c.do(request{method: "GET", path: "/metrics", header: r.watch})
		return err == nil && bytes.Contains(a.body, want)
	}) {
		return fmt.Errorf("the server does not have %d uploads in flight after a minute", n)
	}
	return nil
}
