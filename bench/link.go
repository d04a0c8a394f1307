package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

// linkBench starts two clusters and measures a link between them.
type linkBench struct {
	rig
	nodes, rate, files int
	large              byteSize
	duration           time.Duration

	out            io.Writer
	source, target *procs.Cluster
	name           string // of the present link, and of its directory
}

const (
	linkFileBytes  = 4 << 10
	linkBatchFiles = 500
)

func linkCommand(ctx context.Context, w io.Writer, arguments []string) error {
	b := &linkBench{out: w, large: 512 << 20}
	flags := b.flags("link")
	roundTrip := flags.Duration("round-trip", 100*time.Millisecond, "of the second line")
	flags.IntVar(&b.nodes, "nodes", 1, "of each cluster")
	flags.IntVar(&b.rate, "rate", 200, "files a second of the steady load")
	flags.IntVar(&b.files, "files", 20_000, "in the backlog of small files; rounded up to whole batches")
	flags.Var(&b.large, "large", "size of the large file")
	flags.DurationVar(&b.duration, "duration", 5*time.Second, "of each load")
	if err := parse(flags, arguments, "nodes", "rate", "files", "large", "duration"); err != nil {
		return err
	}
	for _, c := range []**procs.Cluster{&b.source, &b.target} {
		dir, err := os.MkdirTemp(b.dataDir, "tiercel-bench-link")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if *c, err = startCluster(procs.Options{Binary: b.binary, Dir: dir, Nodes: b.nodes}); err != nil {
			return err
		}
		defer (*c).Kill()
		defer context.AfterFunc(ctx, (*c).Kill)()
	}
	return b.run(*roundTrip)
}

func (b *linkBench) run(roundTrip time.Duration) error {
	line, err := procs.NewLine(b.target, roundTrip)
	if err != nil {
		return err
	}
	defer line.Close()
	var direct []string
	for _, n := range b.target.Nodes {
		direct = append(direct, n.Server())
	}
	fmt.Fprintf(b.out, "%s\nnodes in each cluster: %d; tier 1, no TLS\n\nwithout a link\n", machine(), b.nodes)
	b.name = "unlinked"
	if err := b.clients("clients"); err != nil {
		return err
	}
	fmt.Fprintln(b.out, "over loopback")
	if err := b.over("direct", direct, b.lag, b.smallFiles, b.largeFile, b.cost); err != nil {
		return err
	}
	fmt.Fprintf(b.out, "through a proxy with a round trip of %v\n", roundTrip)
	return b.over("delayed", line.Servers, b.lag, b.smallFiles, b.largeFile)
}

// over adds a link, runs each measurement while the link is idle, and removes it.
func (b *linkBench) over(name string, endpoints []string, measurements ...func() error) error {
	b.name = name
	body := fmt.Sprintf(`{"name":"%s","prefixes":["/%[1]s/"],"endpoints":["%s"]}`, name, strings.Join(endpoints, `","`))
	if err := b.call("POST", "/cluster/links", body); err != nil {
		return err
	}
	for _, measure := range measurements {
		if err := b.await(b.source, "in_sync"); err != nil {
			return err
		}
		if err := measure(); err != nil {
			return err
		}
	}
	return b.call("DELETE", "/cluster/links/"+name, "")
}

func (b *linkBench) call(method, path, body string) error {
	return b.source.Do(b.source.Nodes[0], method, path, nil, body, nil)
}

// pollUntil asks every 5 ms, for ten minutes at most.
func pollUntil(reached func() (bool, error)) error {
	for began := time.Now(); time.Since(began) < 10*time.Minute; time.Sleep(5 * time.Millisecond) {
		if ok, err := reached(); ok || err != nil {
			return err
		}
	}
	return errors.New("the link has not caught up in ten minutes")
}

// await waits until the only link of a cluster has a state. It reads the list of links, which makes no call to the
// other cluster.
func (b *linkBench) await(c *procs.Cluster, state string) error {
	return pollUntil(func() (bool, error) {
		time.Sleep(15 * time.Millisecond) // the answers cost processor time that is being measured
		var list struct{ Links []struct{ State string } }
		err := c.Get(c.Nodes[0], "/cluster/links", &list)
		return len(list.Links) == 1 && list.Links[0].State == state, err
	})
}

// awaitStatus waits until a HEAD of a path is answered with a status.
func awaitStatus(c *conn, path string, status int) error {
	return pollUntil(func() (bool, error) {
		a, err := c.do(request{method: "HEAD", path: path})
		return a.status == status, err
	})
}

// pause pauses the link at the source, and waits until the target knows and nothing is sent any more.
func (b *linkBench) pause() error {
	if err := b.call("POST", "/cluster/links/"+b.name+"/pause", ""); err != nil {
		return err
	}
	defer time.Sleep(300 * time.Millisecond) // the driver stops when its heartbeat has returned
	return b.await(b.target, "paused")
}

// cpuOf returns the processor time of all nodes of a cluster, or 0 where that is not known.
func cpuOf(c *procs.Cluster) (sum time.Duration) {
	for _, n := range c.Nodes {
		used, _ := (&process{pid: n.PID()}).cpu()
		sum += used
	}
	return sum
}

func (b *linkBench) fileSet(directory string) *fileSet {
	return newFileSet("/"+b.name+"/"+directory+"/", linkFileBytes, 1, 64)
}

// write runs a load on the source. A failed request is an error.
func (b *linkBench) write(l loop) (measurement, error) {
	l.addr = b.source.Nodes[0].HTTP
	l.timeout = 10 * time.Minute
	return l.runWithoutFailures()
}

// clients measures 16 clients that write as fast as they can.
func (b *linkBench) clients(label string) error {
	before := cpuOf(b.source)
	set := b.fileSet(strings.ReplaceAll(label, ", ", "-"))
	m, err := b.write(loop{connections: 16, duration: b.duration, op: put(set)})
	if err != nil {
		return err
	}
	rate, _ := m.throughput()
	fmt.Fprintf(b.out, "  %-17s %.0f puts/s, p50 %s µs, p99 %s µs; CPU of the source %s µs a put\n",
		label, rate, microseconds(m.P50), microseconds(m.P99), m.perOperation(cpuOf(b.source)-before))
	return nil
}

// cost measures the clients while the link sends, and while it only queues. In the first case they also share the
// machine with the target.
func (b *linkBench) cost() error {
	if err := b.clients("clients, sending"); err != nil {
		return err
	}
	if err := b.pause(); err != nil {
		return err
	}
	return b.clients("clients, paused")
}

// lag measures, for each file of a steady load, the time from its receipt until the target is seen to have it.
func (b *linkBench) lag() error {
	type receipt struct {
		path string
		at   time.Time
	}
	count := max(1, uint64(b.duration.Seconds()*float64(b.rate)))
	receipts := make(chan receipt, count)
	watched := make(chan error)
	var lags loadgen.Histogram
	go func() {
		target := newConn(b.target.Nodes[0].HTTP, time.Minute)
		defer target.close()
		var err error
		for r := range receipts {
			if err = awaitStatus(target, r.path, 200); err != nil {
				break
			}
			lags.Record(time.Since(r.at))
		}
		watched <- err
	}()
	set := b.fileSet("steady")
	began := time.Now()
	store := put(set)
	m, err := b.write(loop{connections: 16, count: count, op: func(w *worker, n uint64) (int64, string) {
		// File n is due at a fixed time, which turns the closed loop into a steady rate.
		time.Sleep(time.Until(began.Add(time.Duration(n) * time.Second / time.Duration(b.rate))))
		moved, code := store(w, n)
		if code == "" {
			receipts <- receipt{set.path(n), time.Now()}
		}
		return moved, code
	}})
	close(receipts)
	if err := cmp.Or(err, <-watched); err != nil {
		return err
	}
	rate, _ := m.throughput()
	fmt.Fprintf(b.out, "  %-17s p50 %d ms, p99 %d ms at %.0f puts/s\n",
		"lag", lags.Quantile(0.5).Milliseconds(), lags.Quantile(0.99).Milliseconds(), rate)
	return nil
}

func (b *linkBench) smallFiles() error {
	batches := (b.files + linkBatchFiles - 1) / linkBatchFiles
	fill := loop{connections: 2, count: uint64(batches), op: putBatch(b.fileSet("small"), linkBatchFiles)}
	return b.backlog("small files", fill, float64(batches*linkBatchFiles), "files")
}

func (b *linkBench) largeFile() error {
	set := b.fileSet("large")
	size := int64(b.large)
	fill := loop{connections: 1, count: 1, op: putStream(set, size, newStream)}
	return b.backlog("large file", fill, float64(size)/1e6, "MB")
}

// backlog fills the queue of the paused link, and measures how fast it is sent. The first change in the queue deletes a
// marker. The target applies that before any content is sent, which starts the clock. The time that the link needs to
// resume is thus left out.
func (b *linkBench) backlog(label string, fill loop, amount float64, unit string) error {
	marker := "/" + b.name + "/marker"
	target := newConn(b.target.Nodes[0].HTTP, time.Minute)
	defer target.close()
	for _, step := range []func() error{
		func() error { return b.call("PUT", "/files"+marker, "") },
		func() error { return b.await(b.source, "in_sync") },
		b.pause,
		func() error { return b.call("DELETE", "/files"+marker, "") },
		func() error { _, err := b.write(fill); return err },
		func() error { return b.call("POST", "/cluster/links/"+b.name+"/resume", "") },
		func() error { return awaitStatus(target, filesRoute+marker, 404) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	began := time.Now()
	sending := cpuOf(b.source)
	receiving := cpuOf(b.target)
	if err := b.await(b.source, "in_sync"); err != nil {
		return err
	}
	sending = cpuOf(b.source) - sending
	receiving = cpuOf(b.target) - receiving
	fmt.Fprintf(b.out,
		"  %-17s %.0f %s/s; CPU of the source %.2f s, of the target %.2f s: %.0f %[3]s/s per core\n", label,
		amount/time.Since(began).Seconds(), unit, sending.Seconds(), receiving.Seconds(),
		amount/(sending+receiving).Seconds())
	return nil
}
