package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"tiercel/tools/procs"
)

// besideJobs measures the p99 of durable PUTs on an idle cluster and during background work.
type besideJobs struct {
	rig
	out     io.Writer
	cluster *procs.Cluster
	rounds  int
	limit   byteSize // of a job, in bytes a second
	turns   uint64
}

func jobsCommand(w io.Writer, arguments []string) error {
	b := besideJobs{out: w, limit: 50 << 20}
	flags := b.flags("jobs")
	flags.IntVar(&b.rounds, "rounds", 2*minRounds, "number of half-second rounds, both idle and during the job")
	flags.Var(&b.limit, "limit", "`bytes` a second of a scrub or a rebalance")
	if err := parse(flags, arguments); err != nil {
		return err
	}
	if b.rounds < minRounds {
		return fmt.Errorf("%w: --rounds must be at least %d, or chance decides", errUsage, minRounds)
	}
	return inDirectory(b.dataDir, b.measure)
}

func (b *besideJobs) measure(dir string) (err error) {
	b.cluster, err = startCluster(procs.Options{
		Binary: b.binary, Dir: dir, Nodes: 3, Args: []string{"--disk-type", "ssd", "--capacity", "2GiB"},
	})
	if err != nil {
		return err
	}
	defer b.cluster.Kill()
	if err := b.fill(); err != nil {
		return err
	}
	fmt.Fprintf(b.out, "%s\n| job | p99 idle, ms | p99 during the job, ms | ratio |\n|---|--:|--:|--:|\n", machine())
	if err := errors.Join(b.compare("snapshot", b.snapshot), b.compare("scrub", b.job)); err != nil {
		return err
	}
	empty, err := b.cluster.Add()
	if err != nil {
		return err
	}
	if err := empty.WaitReady(procs.Timeout); err != nil {
		return err
	}
	return b.compare("rebalance", b.job)
}

func (b *besideJobs) call(method, path, body string, into any) error {
	// If-Match lets a change of the configuration apply to any version of it.
	header := http.Header{"Content-Type": {"application/json"}, "If-Match": {"*"}}
	return b.cluster.Do(b.cluster.Nodes[0], method, path, header, body, into)
}

// fill stores enough content and rows that the background work lasts.
func (b *besideJobs) fill() error {
	// The rebalance must wait until it is asked for, and must then move data even though the disks differ little.
	err := b.call("PUT", "/cluster/config", `{"rebalance":{"automatic":false,"spread":0.02}}`, nil)
	for _, l := range []loop{
		// 2 GiB in tier 3 for the scrub and the rebalance, and 400,000 tiny files in tier 1 for the snapshot.
		{count: 256, op: put(newFileSet("/bench/large/", 8<<20, 3, 4))},
		{count: 400, op: putBatch(newFileSet("/bench/small/", 16, 1, 64), 1000)},
	} {
		if err == nil {
			l.connections = 2
			_, err = b.run(l)
		}
	}
	return err
}

func (b *besideJobs) run(l loop) (measurement, error) {
	l.addr = b.cluster.Nodes[0].HTTP
	return l.runWithoutFailures()
}

// turn returns the p99 of PUTs of 4 KiB on 16 connections, in milliseconds.
func (b *besideJobs) turn() (float64, error) {
	b.turns++
	m, err := b.run(loop{
		// Each turn has its own range of file numbers, so that no PUT overwrites a file.
		connections: 16, duration: 500 * time.Millisecond, first: b.turns << 32,
		op: put(newFileSet("/bench/put/", 4<<10, 1, 64)),
	})
	return 1e3 * m.P99.Seconds(), err
}

// turnsWhile returns the results of at most b.rounds turns, each begun while running was true.
func (b *besideJobs) turnsWhile(running func() bool) (p99s []float64, err error) {
	for len(p99s) < b.rounds && running() {
		p99, err := b.turn()
		if err != nil {
			return nil, err
		}
		p99s = append(p99s, p99)
	}
	if len(p99s) == 0 {
		return nil, errors.New("the work ended before it could be measured")
	}
	return p99s, nil
}

// compare measures turns on the idle cluster, then has during start the background work and measure it, and prints one
// row.
func (b *besideJobs) compare(name string, during func(name string) ([]float64, error)) error {
	rest, err := b.turnsWhile(func() bool { return true })
	if err != nil {
		return err
	}
	busy, err := during(name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	fmt.Fprintf(b.out, "| %s | %.1f (worst %.1f) | %.1f (worst %.1f of %d turns) | %.2f |\n",
		name, median(rest), slices.Max(rest), median(busy), slices.Max(busy), len(busy), median(busy)/median(rest))
	return nil
}

// snapshot asks for a backup, which takes a snapshot on the master, verifies it and sends it.
func (b *besideJobs) snapshot(string) ([]float64, error) {
	backedUp := make(chan error, 1)
	go func() {
		_, err := b.run(loop{connections: 1, count: 1, op: fetch("/api/v1/storage/cluster/backup")})
		backedUp <- err
	}()
	p99s, err := b.turnsWhile(func() bool { return len(backedUp) == 0 })
	return p99s, errors.Join(err, <-backedUp)
}

// job starts a job, and measures from its first progress on.
func (b *besideJobs) job(kind string) ([]float64, error) {
	var job struct {
		JobID    string `json:"job_id"`
		State    string
		Progress struct {
			DoneBytes int64 `json:"done_bytes"`
		}
	}
	limit := fmt.Sprintf(`{"bandwidth_limit_bytes_per_second":%d}`, int64(b.limit))
	if err := b.call("POST", "/cluster/"+kind, limit, &job); err != nil {
		return nil, err
	}
	path := "/cluster/jobs/" + job.JobID
	running := func() bool { return b.call("GET", path, "", &job) == nil && job.State == "running" }
	procs.Until(20*time.Second, func() bool { return !running() || job.Progress.DoneBytes > 0 })
	before := job.Progress.DoneBytes
	p99s, err := b.turnsWhile(running)
	// Cancel a job that has outlasted the turns, so that it does not affect the next measurement.
	if running() {
		err = errors.Join(err, b.call("POST", path+"/cancel", "", nil))
	}
	if err == nil && job.Progress.DoneBytes == before {
		err = errors.New("the job made no progress while it was measured; raise --rounds")
	}
	fmt.Fprintf(os.Stderr, "%s: %d MiB meanwhile\n", kind, (job.Progress.DoneBytes-before)>>20)
	return p99s, err
}
