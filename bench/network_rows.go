package main

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"tiercel/internal/loadgen"
)

// minLargeFile keeps the rows with many clients short on slow links.
const minLargeFile = 4 << 20

// shareOf compares the goodput with a reference rate.
func (t transferred) shareOf(reference float64, name string, aimPercent float64, files int, size int64) finding {
	percent := 100 * t.goodput / reference
	return finding{
		result: fmt.Sprintf("%.1f %%", percent), aim: fmt.Sprintf(">= %g %%", aimPercent), met: percent >= aimPercent,
		detail: fmt.Sprintf("%.1f MB/s, %s %.1f; %d x %s; %.2f network bytes a byte",
			t.goodput/1e6, name, reference/1e6, files, sizeName(size), t.network/t.content),
	}
}

func (r *networkRun) writeRate(clients int) float64 {
	return r.tcp.rate * allowedWrites(clients, len(r.cluster.Nodes))
}

func writers(clients int, aimPercent float64) func(*networkRun) (finding, error) {
	return func(r *networkRun) (finding, error) {
		size := r.fileSize(r.writeRate(clients), clients, minLargeFile)
		t, err := r.measure(clients, func(i int) { r.upload(i, size) })
		// One client is limited by the link of its node, so only several show the peak of the cluster.
		if clients > 1 {
			r.peak = max(r.peak, t.goodput)
		}
		return t.shareOf(r.writeRate(clients), "links allow", aimPercent, clients, size), err
	}
}

// readers reads each file once, so no cache of a node helps.
func readers(clients int) func(*networkRun) (finding, error) {
	return func(r *networkRun) (finding, error) {
		nodes := len(r.cluster.Nodes)
		allowed := r.tcp.rate * allowedReads(clients, nodes)
		size := r.fileSize(allowed, clients, minLargeFile)
		files, emptiest, err := r.fill(clients, size, nodes)
		if err != nil {
			return finding{}, err
		}
		// The clients are spread over the nodes in blocks, whereas fill has used the nodes in turn. A file's reader is
		// thus not tied to the node through which it was written, which usually has a copy. A single client uses the
		// node that holds the least.
		t, err := r.measure(clients, func(i int) { r.download(emptiest+i*nodes/clients, files[i]) })
		return t.shareOf(allowed, "links allow", 85, clients, size), err
	}
}

// findPeak measures the peak goodput, unless an earlier row has.
func (r *networkRun) findPeak() (err error) {
	if r.peak == 0 {
		_, err = writers(8, 0)(r)
	}
	return err
}

// overload starts uploads at ten times the rate that the links allow, without waiting for earlier ones.
func (r *networkRun) overload() (finding, error) {
	const uploads, factor = 128, 10
	if err := r.findPeak(); err != nil {
		return finding{}, err
	}
	allowed := r.writeRate(uploads)
	size := r.fileSize(2*allowed, uploads, 2<<20)
	gap := time.Duration(float64(size) / (factor * allowed) * float64(time.Second))
	t, err := r.measure(uploads, func(i int) {
		time.Sleep(time.Duration(i) * gap)
		r.upload(i, size)
	})
	return t.shareOf(r.peak, "peak", 90, uploads, size), err
}

// sustained starts uploads at factor times the rate that the links allow. Each client gives up after three times
// --duration, and the load lasts three times as long as that. Uploads that are unfinished by then count for nothing.
func sustained(factor float64) func(*networkRun) (finding, error) {
	return func(r *networkRun) (finding, error) {
		if err := r.findPeak(); err != nil {
			return finding{}, err
		}
		patience := 3 * r.duration
		allowed := r.writeRate(len(r.cluster.Nodes))
		size := r.fileSize(allowed, 8, minLargeFile)
		gap := time.Duration(float64(size) / (factor * allowed) * float64(time.Second))
		uploads := int(3 * patience / gap)
		load, stop := context.WithTimeout(r.ctx, 3*patience)
		defer stop()
		t, err := r.measure(uploads, func(i int) {
			time.Sleep(time.Duration(i) * gap)
			ctx, cancel := context.WithTimeout(load, patience)
			defer cancel()
			// A client that has given up is expected under overload, and is no error of the row.
			if receipt, err := r.put(ctx, i, size); ctx.Err() == nil {
				r.record(receipt, err)
			}
		})
		return t.shareOf(r.peak, "peak", 90, uploads, size), err
	}
}

// bytesPerByte writes through each node in turn, so that the switch has no reason to drop packets. The ideal is 3: each
// byte goes from the client to the primary, and from there to two followers.
func (r *networkRun) bytesPerByte() (finding, error) {
	nodes := len(r.cluster.Nodes)
	size := r.fileSize(r.writeRate(1), nodes, 12<<20)
	t, err := r.measure(1, func(int) {
		for i := range nodes {
			r.upload(i, size)
		}
	})
	return r.trafficRatio(t.network/t.content, 3.1,
		fmt.Sprintf("network bytes for each byte of %d x %s", nodes, sizeName(size))), err
}

// hotModel runs 20 concurrent loads of one model, through the node that holds the least of it. That node should fetch
// each byte from a holder only once, so the ideal traffic between nodes is one model.
func (r *networkRun) hotModel() (finding, error) {
	const loads, shards = 20, 4
	size := r.fileSize(r.tcp.rate, loads*shards, 8<<20)
	files, emptiest, err := r.fill(shards, size, 1)
	if err != nil {
		return finding{}, err
	}
	t, err := r.measure(loads, func(int) {
		for _, file := range files {
			r.download(emptiest, file)
		}
	})
	return r.trafficRatio(t.betweenNodes/float64(shards*size), 1.2,
		fmt.Sprintf("models between nodes for %d loads of %d x %s", loads, shards, sizeName(size))), err
}

// trafficRatio judges a ratio of bytes without the overhead that plain TCP has, too.
func (r *networkRun) trafficRatio(counted, aim float64, what string) finding {
	ratio := counted / max(1, r.tcp.overhead)
	return finding{
		result: fmt.Sprintf("%.2f x", ratio), aim: fmt.Sprintf("<= %g x", aim), met: ratio <= aim,
		detail: fmt.Sprintf("%s; %.2f with TCP's headers", what, counted),
	}
}

// lossy uploads one file on a path that loses packets. Its aim of 0 % is always met, so only an error, a missing copy
// or an election fails the row.
func (r *networkRun) lossy() (finding, error) {
	size := cmp.Or(int64(r.size), 24<<20)
	t, err := r.measure(1, func(int) { r.upload(0, size) })
	f := t.shareOf(r.writeRate(1), "links allow", 0, 1, size)
	f.aim = "completes"
	return f, err
}

// smallGets alternates GETs of 4 KiB with pings, while writers fill the links. Writer 0 uses the first node, so that
// node's link is always full. The GETs go through the node that holds the fewest of the files, and so has to fetch
// them.
func (r *networkRun) smallGets(writing int) (finding, error) {
	const smallFiles, aim = 500, 20 * time.Millisecond
	files, entry, err := r.fill(smallFiles, 4<<10, 1)
	if err != nil {
		return finding{}, err
	}
	conn, err := connectHosts(r.ctx, r.network.Client, r.network.Hosts[entry], echoBytes)
	if err != nil {
		return finding{}, err
	}
	defer func() { _ = conn.Close() }()
	full, err := connectHosts(r.ctx, r.network.Client, r.network.Hosts[0], echoBytes)
	if err != nil {
		return finding{}, err
	}
	defer func() { _ = full.Close() }()
	size := r.fileSize(2*r.writeRate(writing), writing, minLargeFile)
	var gets, pings, entryPings loadgen.Histogram
	var finished atomic.Bool // once a writer has finished, the links may no longer be full
	var pingErr error
	t, err := r.measure(writing+1, func(i int) {
		if i < writing {
			r.upload(i, size)
			finished.Store(true)
			return
		}
		for n := 0; n < smallFiles && !finished.Load() && pingErr == nil; n++ {
			time.Sleep(r.duration / smallFiles)
			began := time.Now()
			r.download(entry, files[n])
			gets.Record(time.Since(began))
			began = time.Now()
			pingErr = ping(conn)
			entryPings.Record(time.Since(began))
			began = time.Now()
			lastErr := ping(full)
			pingErr = cmp.Or(pingErr, lastErr)
			pings.Record(time.Since(began))
		}
	})
	ms := func(h *loadgen.Histogram, q float64) float64 { return 1000 * h.Quantile(q).Seconds() }
	// The pings over the full link measure the delay in its queue, so only the time beyond that is charged to Tiercel.
	above := gets.Quantile(0.99) - pings.Quantile(0.99)
	f := finding{
		result: fmt.Sprintf("%+.1f ms", 1000*above.Seconds()), aim: fmt.Sprintf("<= +%v", aim),
		met: gets.Count() > 0 && above <= aim,
		detail: fmt.Sprintf("p50/p99 of %d GETs %.1f/%.1f ms, of pings on a full link %.1f/%.1f ms, "+
			"to the GETs' node %.1f/%.1f ms; links %.0f %% full", gets.Count(), ms(&gets, 0.5), ms(&gets, 0.99),
			ms(&pings, 0.5), ms(&pings, 0.99), ms(&entryPings, 0.5), ms(&entryPings, 0.99),
			100*t.goodput/r.writeRate(writing)),
	}
	if r.megabits < 1000 { // the aim is for 1 Gbit/s
		f.aim = "completes"
		f.met = true
	}
	return f, cmp.Or(err, pingErr)
}
