package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"tiercel/tools/procs"
)

// changesRun measures change feeds on one cluster. /fed/ has a feed, and /plain/ has none.
type changesRun struct {
	rig
	nodes, rounds, consumers int
	duration, idle           time.Duration
	cluster                  *procs.Cluster
	writer, reader           string // addresses of different nodes, if there are several
	sets                     int
}

func changesCommand(ctx context.Context, w io.Writer, arguments []string) error {
	r := &changesRun{}
	flags := r.flags("changes")
	flags.IntVar(&r.nodes, "nodes", 3, "of the cluster")
	flags.IntVar(&r.rounds, "rounds", minRounds, "turns with and without a feed")
	flags.IntVar(&r.consumers, "consumers", 1000, "idle consumers")
	flags.DurationVar(&r.duration, "duration", time.Second, "of one turn")
	flags.DurationVar(&r.idle, "idle", 30*time.Second, "for which idle consumers wait in one request")
	if err := parse(flags, arguments, "nodes", "rounds", "consumers", "duration", "idle"); err != nil {
		return err
	}
	return inDirectory(r.dataDir, func(dir string) (err error) {
		if r.cluster, err = startCluster(procs.Options{Binary: r.binary, Dir: dir, Nodes: r.nodes}); err != nil {
			return err
		}
		defer r.cluster.Kill()
		defer context.AfterFunc(ctx, r.cluster.Kill)()
		r.writer = r.cluster.Nodes[0].HTTP
		r.reader = r.cluster.Nodes[r.nodes-1].HTTP
		if err := r.cluster.Do(r.cluster.Nodes[0], "PUT", "/feeds", nil, `{"prefix":"/fed/"}`, nil); err != nil {
			return err
		}
		fmt.Fprintf(w, "%s%d nodes\n\n| measurement | result |\n|---|---|\n", machine(), r.nodes)
		// The idle consumers come first, while the nodes have no free memory from other work.
		for _, measure := range []func(io.Writer) error{r.idleConsumers, r.latency, r.writes, r.catchUp} {
			if err := measure(w); err != nil {
				return err
			}
		}
		return nil
	})
}

// smallFiles returns a new set of 4 KiB files below a directory.
func (r *changesRun) smallFiles(dir string) *fileSet {
	r.sets++
	return newFileSet(fmt.Sprint(dir, r.sets, "/"), 4<<10, 0, 64)
}

// changesPage is what the benchmark reads of a response.
type changesPage struct {
	Changes []struct{ Path string }
	Cursor  string
	More    bool
}

// readChanges sends one request. query begins with "&", or is empty.
func readChanges(c *conn, prefix, query string) (page changesPage, _ error) {
	a, err := c.do(request{method: "GET", path: "/api/v1/storage/changes?prefix=" + prefix + query})
	if code := failure(a, err, 200); code != "" {
		return page, fmt.Errorf("read the changes of %s: %s", prefix, code)
	}
	err = json.Unmarshal(a.body, &page)
	return page, err
}

// writes compares small PUTs into a directory with a feed, and into one without.
func (r *changesRun) writes(w io.Writer) error {
	var ratios []float64
	for round := range r.rounds {
		dirs := []string{"/plain/", "/fed/"}
		if round%2 == 1 {
			slices.Reverse(dirs)
		}
		rates := map[string]float64{}
		for _, dir := range dirs {
			m, err := loop{addr: r.writer, connections: 64, duration: r.duration, op: put(r.smallFiles(dir))}.
				runWithoutFailures()
			if err != nil {
				return err
			}
			rates[dir], _ = m.throughput()
		}
		ratios = append(ratios, rates["/fed/"]/rates["/plain/"])
	}
	rate := ratioOf(ratios)
	fmt.Fprintf(w, "| rate of small PUTs with a feed | %s (%.2f to %.2f times) |\n", rate.change(), rate.Low, rate.High)
	return nil
}

// latency writes one file after the other, and measures the time from each response until a waiting consumer has the
// change. A consumer that is faster than the response counts as 0.
func (r *changesRun) latency(w io.Writer) error {
	set := r.smallFiles("/fed/")
	consumer := newConn(r.reader, time.Minute)
	defer consumer.close()
	writer := newConn(r.writer, time.Minute)
	defer writer.close()
	page, err := readChanges(consumer, set.prefix, "")
	var delays []time.Duration
	for end := time.Now().Add(5 * r.duration); err == nil && time.Now().Before(end); {
		var arrived time.Time
		var waiting sync.WaitGroup
		waiting.Go(func() {
			page, err = readChanges(consumer, set.prefix, "&wait=10s&after="+page.Cursor)
			arrived = time.Now()
		})
		time.Sleep(time.Duration(2+len(delays)%8) * time.Millisecond) // the consumer begins to wait
		a, putErr := writer.do(request{method: "PUT", path: set.path(uint64(len(delays))), body: set.block})
		acknowledged := time.Now()
		waiting.Wait()
		if code := failure(a, putErr, 201); err == nil && (code != "" || len(page.Changes) != 1) {
			err = fmt.Errorf("a write gave %d changes, and the error %q", len(page.Changes), code)
		}
		delays = append(delays, max(arrived.Sub(acknowledged), 0))
	}
	if err != nil {
		return err
	}
	slices.Sort(delays)
	at := func(percent int) time.Duration { return delays[len(delays)*percent/100].Round(100 * time.Microsecond) }
	fmt.Fprintf(w, "| from acknowledgement to consumer | p50 %v, p99 %v of %d writes |\n", at(50), at(99), len(delays))
	return nil
}

// catchUp writes batches, and then reads their changes. A second consumer has another prefix of the same feed, and must
// pass them all.
func (r *changesRun) catchUp(w io.Writer) error {
	const items = 1000
	set := newFileSet("/fed/batches/", 256, 0, 1)
	c := newConn(r.reader, time.Minute)
	defer c.close()
	start, err := readChanges(c, "/fed/", "")
	if err != nil {
		return err
	}
	m, err := loop{addr: r.writer, connections: 4, duration: 3 * r.duration, op: putBatch(set, items)}.
		runWithoutFailures()
	if err != nil {
		return err
	}
	written := int(m.Operations) * items
	fmt.Fprintf(w, "| `/batch` writes | %.0f files/s |\n", float64(written)/m.Seconds)
	for _, consumer := range []struct {
		name, prefix string
		atLeast      int
	}{{"catching up", set.prefix, written}, {"passing another prefix's changes", "/fed/quiet/", 0}} {
		began := time.Now()
		got := 0
		for page := (changesPage{Cursor: start.Cursor, More: true}); page.More; got += len(page.Changes) {
			if page, err = readChanges(c, consumer.prefix, "&after="+page.Cursor); err != nil {
				return err
			}
		}
		if got < consumer.atLeast {
			return fmt.Errorf("%d files were written, but the feed has %d changes", written, got)
		}
		fmt.Fprintf(w, "| %s | %.0f changes/s |\n", consumer.name, float64(written)/time.Since(began).Seconds())
	}
	return nil
}

// idleConsumers measures what waiting consumers add to the CPU and the memory of all nodes. Each has its own prefix and
// connection, and renews its request once during the measurement. They begin at evenly spread times.
func (r *changesRun) idleConsumers(w io.Writer) error {
	observe := func() (cores float64, memory int64) {
		before := cpuOf(r.cluster)
		time.Sleep(r.idle)
		for _, p := range processesOf(r.cluster) {
			resident, _ := p.memory("VmRSS") // 0 where it is not known
			memory += resident
		}
		return (cpuOf(r.cluster) - before).Seconds() / r.idle.Seconds(), memory
	}
	coresBefore, memoryBefore := observe()
	failures := make([]error, r.consumers)
	var consumers sync.WaitGroup
	for i := range r.consumers {
		consumers.Go(func() {
			c := newConn(r.reader, time.Minute+r.idle)
			defer c.close()
			prefix := fmt.Sprintf("/fed/idle-%d/", i)
			page, err := readChanges(c, prefix, "")
			wait := fmt.Sprintf("&wait=%dms&after=", r.idle.Milliseconds())
			for n := 0; n < 2 && err == nil; n++ {
				page, err = readChanges(c, prefix, wait+page.Cursor)
			}
			failures[i] = err
		})
		time.Sleep(r.idle / time.Duration(r.consumers))
	}
	cores, memory := observe()
	consumers.Wait()
	fmt.Fprintf(w, "| %d idle consumers | %.1f %% of a core (%.1f %% without them), %d MiB more |\n",
		r.consumers, 100*cores, 100*coresBefore, (memory-memoryBefore)>>20)
	return errors.Join(failures...)
}
