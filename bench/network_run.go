package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

const fullCopies = 3

// networkRun is one row on its cluster.
type networkRun struct {
	*networkBench
	ctx        context.Context
	network    *procs.Network
	cluster    *procs.Cluster
	tcp        tcpBaseline
	cpuShare   float64
	stealShare float64
	files      atomic.Uint64
	moved      atomic.Int64 // bytes of successful transfers

	mu       sync.Mutex
	failures []error
	copies   int // the fewest of any file
}

// allowedWrites and allowedReads return what the links allow, as a multiple of plain TCP. networkLegend explains them.
func allowedWrites(clients, nodes int) float64 {
	return min(float64(min(clients, nodes))/(fullCopies-1), float64(nodes)/fullCopies)
}

func allowedReads(clients, nodes int) float64 {
	return min(float64(min(clients, nodes)), float64(nodes)/(2-fullCopies/float64(nodes)))
}

// fileSize returns the size of files that together take --duration at a rate, in whole MiB.
func (r *networkRun) fileSize(rate float64, files int, atLeast int64) int64 {
	return cmp.Or(int64(r.size), max(atLeast, int64(rate*r.duration.Seconds())/int64(files)>>20<<20))
}

func (r *networkRun) node(i int) *procs.Node { return r.cluster.Nodes[i%len(r.cluster.Nodes)] }

func (r *networkRun) put(ctx context.Context, node int, size int64) (procs.Receipt, error) {
	number := r.files.Add(1)
	return r.node(node).Upload(ctx, fmt.Sprintf("/models/bench/%d", number), size,
		func() io.Reader { return loadgen.Content(number, size) })
}

func (r *networkRun) upload(node int, size int64) procs.Receipt {
	receipt, err := r.put(r.ctx, node, size)
	r.record(receipt, err)
	return receipt
}

func (r *networkRun) download(node int, file procs.Receipt) {
	r.record(file, r.node(node).Download(r.ctx, file))
}

func (r *networkRun) record(file procs.Receipt, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failures = append(r.failures, err)
		return
	}
	r.copies = min(r.copies, file.Tier.Copies)
	r.moved.Add(file.Size)
}

// fill stores files through the first nodes, before the links are limited. It also returns the node that holds the
// least of them.
func (r *networkRun) fill(count int, size int64, entryNodes int) (files []procs.Receipt, emptiest int, err error) {
	for i := range count {
		files = append(files, r.upload(i%entryNodes, size))
	}
	traffic, err := r.network.Traffic()
	return files, slices.Index(traffic.Received, slices.Min(traffic.Received)), err
}

// transferred is the outcome of measure, in bytes and bytes per second.
type transferred struct{ content, goodput, network, betweenNodes float64 }

// measure limits the links, and runs clients concurrently until the last one has finished.
func (r *networkRun) measure(clients int, client func(i int)) (transferred, error) {
	before, err := r.network.Traffic()
	if err = cmp.Or(err, r.network.Limit(r.megabits)); err != nil {
		return transferred{}, err
	}
	r.moved.Store(0)
	began, cpu := time.Now(), cpuOf(r.cluster)+ownCPU()
	ticks := readCPUTicks()
	var running sync.WaitGroup
	for i := range clients {
		running.Go(func() { client(i) })
	}
	running.Wait()
	seconds, content := time.Since(began).Seconds(), float64(r.moved.Load())
	r.cpuShare = (cpuOf(r.cluster) + ownCPU() - cpu).Seconds() / seconds / float64(runtime.NumCPU())
	r.stealShare = readCPUTicks().stolenSince(ticks)
	after, err := r.network.Traffic()
	return transferred{
		content: content, goodput: content / seconds, network: float64(after.Total - before.Total),
		betweenNodes: float64(after.BetweenNodes - before.BetweenNodes),
	}, err
}

// cpuTicks is the time of all processors by state, in the order of /proc/stat. The last state is steal.
type cpuTicks [8]float64

// readCPUTicks returns zeros if the system does not report them.
func readCPUTicks() cpuTicks {
	stat, _ := os.ReadFile("/proc/stat")
	return parseCPUTicks(string(stat))
}

func parseCPUTicks(stat string) (t cpuTicks) {
	_, _ = fmt.Sscan(stat, new(string), &t[0], &t[1], &t[2], &t[3], &t[4], &t[5], &t[6], &t[7])
	return t
}

func (t cpuTicks) stolenSince(before cpuTicks) float64 {
	var total float64
	for i := range t {
		t[i] -= before[i]
		total += t[i]
	}
	return t[len(t)-1] / max(1, total)
}
