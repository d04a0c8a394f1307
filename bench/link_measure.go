package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"tiercel/internal/loadgen"
)

func (b *linkBench) fileSet(directory string) *fileSet {
	return newFileSet("/"+b.name+"/"+directory+"/", linkFileBytes, 1, 64)
}

// write runs a load on the source. A failed request is an error.
func (b *linkBench) write(l loop) (measurement, error) {
	l.addr, l.timeout = b.source.Nodes[0].HTTP, 10*time.Minute
	return l.runWithoutFailures()
}

// clients measures 16 clients that write as fast as they can.
func (b *linkBench) clients(label string) error {
	before, set := cpuOf(b.source), b.fileSet(strings.ReplaceAll(label, ", ", "-"))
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
	receipts, watched := make(chan receipt, count), make(chan error)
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
	set, began := b.fileSet("steady"), time.Now()
	store := put(set)
	m, err := b.write(loop{connections: 16, count: count, op: func(w *worker, n uint64) (int64, string) {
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
	set, size := b.fileSet("large"), int64(b.large)
	fill := loop{connections: 1, count: 1, op: putStream(set, size, newStream)}
	return b.backlog("large file", fill, float64(size)/1e6, "MB")
}

// backlog fills the queue of the paused link, and measures how fast it is sent. The first change in the queue deletes a
// marker. The target applies that before any content is sent, which starts the clock.
func (b *linkBench) backlog(label string, fill loop, amount float64, unit string) error {
	marker, target := "/"+b.name+"/marker", newConn(b.target.Nodes[0].HTTP, time.Minute)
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
	began, sending, receiving := time.Now(), cpuOf(b.source), cpuOf(b.target)
	if err := b.await(b.source, "in_sync"); err != nil {
		return err
	}
	sending, receiving = cpuOf(b.source)-sending, cpuOf(b.target)-receiving
	fmt.Fprintf(b.out,
		"  %-17s %.0f %s/s; CPU of the source %.2f s, of the target %.2f s: %.0f %[3]s/s per core\n", label,
		amount/time.Since(began).Seconds(), unit, sending.Seconds(), receiving.Seconds(),
		amount/(sending+receiving).Seconds())
	return nil
}
