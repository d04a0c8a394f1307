package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"tiercel/internal/procs"
)

// besideJobs measures the p99 of durable PUTs at rest and beside background work, by turns.
type besideJobs struct {
	out     io.Writer
	cluster *procs.Cluster
	rounds  int
	limit   byteSize // of a job, in bytes a second
	turns   uint64
}

func jobsCommand(w io.Writer, arguments []string) (err error) {
	b := besideJobs{out: w, limit: 50 << 20}
	flags := newFlags("jobs")
	binary := flags.String("binary", "bin/tiercel", "the server `program`")
	parent := flags.String("data-dir", "", "where to put the temporary data `directory`; it needs 5 GiB")
	flags.IntVar(&b.rounds, "rounds", minRounds, "each with one turn at rest and one beside the work")
	flags.Var(&b.limit, "limit", "`bytes` a second of a scrub or a rebalance")
	if err := parse(flags, arguments); err != nil {
		return err
	}
	if b.rounds < minRounds {
		return fmt.Errorf("%w: --rounds must be at least %d, or chance decides", errUsage, minRounds)
	}
	dir, err := os.MkdirTemp(*parent, "tiercel-bench-")
	if err != nil {
		return fmt.Errorf("make a data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b.cluster, err = procs.Start(procs.Options{
		Binary: *binary, Dir: dir, Nodes: 3, Args: []string{"--disk-type", "ssd", "--capacity", "4GiB"},
	})
	if err != nil {
		return err
	}
	defer b.cluster.Kill()
	if err := b.fill(); err != nil {
		return err
	}
	fmt.Fprintf(w, "%s\n| beside | p99 at rest, ms | p99 beside it, ms | ratio |\n|---|--:|--:|--:|\n", machine())
	if err := errors.Join(b.compare("snapshot", b.besideSnapshot), b.job("scrub")); err != nil {
		return err
	}
	empty, err := b.cluster.Add()
	if err != nil {
		return err
	}
	if err := empty.WaitReady(procs.Patience); err != nil {
		return err
	}
	return b.job("rebalance")
}

func (b *besideJobs) call(method, path, body string, into any) error {
	header := http.Header{"Content-Type": {"application/json"}, "If-Match": {"*"}}
	return b.cluster.Do(b.cluster.Nodes[0], method, path, header, body, into)
}

// fill stores enough content and rows that the background work lasts.
func (b *besideJobs) fill() error {
	err := b.call("PUT", "/cluster/config", `{"rebalance":{"automatic":false,"spread":0.02}}`, nil)
	for _, l := range []loop{
		{count: 128, op: put(newFileSet("/bench/large/", 8<<20, 1, 4))},
		{count: 500, op: putBatch(newFileSet("/bench/small/", 16, 1, 64), 1000)},
	} {
		if err == nil {
			l.connections = 2
			_, err = b.run(l)
		}
	}
	return err
}

func (b *besideJobs) run(l loop) (measurement, error) {
	l.addr, l.timeout = b.cluster.Nodes[0].HTTP, time.Minute
	return l.runWithoutFailures()
}

// turn returns the p99 of PUTs of 4 KiB on 16 connections.
func (b *besideJobs) turn(length time.Duration) (time.Duration, error) {
	b.turns++
	m, err := b.run(loop{
		connections: 16, duration: length, first: b.turns << 32, op: put(newFileSet("/bench/put/", 4<<10, 1, 64)),
	})
	return m.P99, err
}

// jobTurn is about as long as a snapshot of the filled catalog takes.
const jobTurn = 600 * time.Millisecond

func (b *besideJobs) compare(name string, busyTurn func() (time.Duration, error)) error {
	var rest, busy, ratios []float64
	for range b.rounds {
		time.Sleep(jobTurn / 2) // work of the last turn ends
		before, err := b.turn(jobTurn)
		if err != nil {
			return err
		}
		beside, err := busyTurn()
		if err != nil {
			return err
		}
		rest, busy = append(rest, 1e3*before.Seconds()), append(busy, 1e3*beside.Seconds())
		ratios = append(ratios, float64(beside)/float64(before))
	}
	slices.Sort(rest)
	slices.Sort(busy)
	r := ratioOf(ratios)
	fmt.Fprintf(b.out,
		"| %s | %.1f | %.1f | %.2f (%.2f–%.2f) |\n", name, median(rest), median(busy), r.Median, r.Low, r.High)
	return nil
}

// besideSnapshot asks for a backup, which begins with a snapshot on the master.
func (b *besideJobs) besideSnapshot() (time.Duration, error) {
	backedUp := make(chan error, 1)
	go func() {
		_, err := b.run(loop{connections: 1, count: 1, op: fetch("/api/v1/storage/cluster/backup")})
		backedUp <- err
	}()
	p99, err := b.turn(jobTurn)
	return p99, errors.Join(err, <-backedUp)
}

// job starts a job, and lets it run only during the busy turns.
func (b *besideJobs) job(kind string) error {
	var job struct {
		JobID    string `json:"job_id"`
		Progress struct {
			DoneBytes int64 `json:"done_bytes"`
		}
	}
	limit := fmt.Sprintf(`{"bandwidth_limit_bytes_per_second":%d}`, int64(b.limit))
	if err := b.call("POST", "/cluster/"+kind, limit, &job); err != nil {
		return err
	}
	path := "/cluster/jobs/" + job.JobID
	steer := func(verb string) error { return b.call("POST", path+"/"+verb, "", nil) }
	if err := steer("pause"); err != nil {
		return err
	}
	err := b.compare(kind, func() (time.Duration, error) {
		if err := steer("resume"); err != nil {
			return 0, fmt.Errorf("the %s may have ended; lower --limit or --rounds: %w", kind, err)
		}
		time.Sleep(jobTurn / 2) // the workers begin
		p99, err := b.turn(jobTurn)
		return p99, errors.Join(err, b.call("GET", path, "", &job), steer("pause"))
	})
	fmt.Fprintf(os.Stderr, "%s: %d MiB done\n", kind, job.Progress.DoneBytes>>20)
	return errors.Join(err, steer("cancel"))
}
