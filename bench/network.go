package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

// networkRow is one measurement of bench network. Each gets a new network and a new cluster.
type networkRow struct {
	key   string
	nodes int
	path  procs.Path
	run   func(*networkRun) (finding, error)
}

// finding is the result of a row.
type finding struct {
	result, aim string
	met         bool
	detail      string
}

// Files have three copies, so the rows that read have at least four nodes: one must fetch each file from another. Rows
// that measure time have few nodes, because all share the processors. The arguments of writers are the number of
// clients, and the aim in percent of what the links allow.
var networkRows = []networkRow{
	{key: "write1", nodes: 3, run: writers(1, 85)},
	{key: "write8", nodes: 3, run: writers(8, 85)},
	{key: "write64", nodes: 3, run: writers(64, 85)},
	{key: "read1", nodes: 4, run: readers(1)},
	{key: "read8", nodes: 4, run: readers(8)},
	{key: "read64", nodes: 4, run: readers(64)},
	{key: "overload", nodes: 3, run: (*networkRun).overload},
	{key: "sustain2", nodes: 3, run: sustained(2)},
	{key: "sustain10", nodes: 3, run: sustained(10)},
	{key: "bytes", nodes: 6, run: (*networkRun).bytesPerByte},
	{key: "hot", nodes: 6, run: (*networkRun).hotModel},
	{key: "delay", nodes: 3, path: procs.Path{RoundTrip: 20 * time.Millisecond}, run: writers(1, 70)},
	{key: "loss", nodes: 3, path: procs.Path{RoundTrip: 20 * time.Millisecond, Loss: 0.01}, run: (*networkRun).lossy},
	{key: "small1", nodes: 4, run: func(r *networkRun) (finding, error) { return r.smallGets(1) }},
	{key: "small8", nodes: 4, run: func(r *networkRun) (finding, error) { return r.smallGets(8) }},
}

const networkLegend = `Each node's link is limited in both directions; the clients' link is not. All files are tier 1.
With T = the rate of plain TCP between two nodes, N nodes, and E nodes that have clients, the links allow:
  writes  min(E*T/2, N*T/3)      a primary sends two copies, and three nodes receive each byte
  reads   min(E*T, N*T/(2-3/N))  the entry node sends each byte, and fetches the share 1-3/N from a holder
"copies" is the fewest of any file. "503" counts backpressure, which is retried. "CPU" is the use of all processors.
"steal" is the share of their time that the hypervisor withheld. If it is high, the row measures the machine.
A row meets its aim only with no error, three copies and no election.
`

const networkColumns = "%-9s %5v  %-10s %-10s %-6s %6v %6v %9v %4v %4v %5v  %s\n"

// networkBench holds the flags, and the results that the rows of one rate share.
type networkBench struct {
	rig
	out      io.Writer
	nodes    int
	duration time.Duration
	timeout  time.Duration
	size     byteSize

	megabits  int
	baselines map[procs.Path]tcpBaseline
	peak      float64 // best goodput of the writers, in bytes per second
}

func networkCommand(ctx context.Context, w io.Writer, arguments []string) error {
	var keys []string
	for _, row := range networkRows {
		keys = append(keys, row.key)
	}
	b := &networkBench{out: w}
	rates := sizes{100, 1000}
	flags := b.flags("network")
	selected := flags.String("rows", strings.Join(keys, ","), "the `rows` to measure")
	flags.Var(&rates, "rates", "`rates` of the links in Mbit/s")
	flags.IntVar(&b.nodes, "nodes", 0, "nodes of every cluster (default: 3 to 6, by row)")
	flags.DurationVar(&b.duration, "duration", 7*time.Second, "a row moves what the links allow in this time")
	flags.DurationVar(&b.timeout, "timeout", 2*time.Minute, "transfers fail when a row has taken this long")
	flags.Var(&b.size, "size", "`size` of each large file (default: follows from --duration)")
	if err := parse(flags, arguments, "duration", "timeout"); err != nil {
		return err
	}
	if b.nodes != 0 && b.nodes < fullCopies {
		return fmt.Errorf("%w: --nodes must be at least %d", errUsage, fullCopies)
	}
	var rows []networkRow
	for key := range strings.SplitSeq(*selected, ",") {
		i := slices.Index(keys, key)
		if i < 0 {
			return fmt.Errorf("%w: there is no row %q; the rows are %s", errUsage, key, strings.Join(keys, ","))
		}
		rows = append(rows, networkRows[i])
	}
	fmt.Fprint(w, machine(), networkLegend)
	for _, rate := range rates {
		b.megabits = rate
		b.baselines = make(map[procs.Path]tcpBaseline)
		b.peak = 0
		fmt.Fprintf(w, "\n%d Mbit/s\n"+networkColumns, rate,
			"row", "nodes", "result", "aim", "", "errors", "copies", "elections", "503", "CPU", "steal", "")
		for _, row := range rows {
			if err := inDirectory(b.dataDir, func(dir string) error { return b.runRow(ctx, row, dir) }); err != nil {
				return fmt.Errorf("%s at %d Mbit/s: %w", row.key, rate, err)
			}
		}
	}
	return nil
}

func (b *networkBench) runRow(ctx context.Context, row networkRow, dir string) error {
	tcp, err := b.baseline(ctx, row.path)
	if err != nil {
		return err
	}
	nodes := cmp.Or(b.nodes, row.nodes)
	network, err := procs.NewNetwork(nodes, row.path)
	if err != nil {
		return err
	}
	defer network.Close()
	cluster, err := startCluster(procs.Options{Binary: b.binary, Dir: dir, Nodes: nodes, Network: network})
	if err != nil {
		return err
	}
	defer cluster.Kill()
	if err := cluster.WaitCopies(ctx, fullCopies); err != nil {
		return err
	}
	// Each election raises the Raft term, so the difference afterwards counts them.
	firstTerm, err := cluster.Term()
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	r := &networkRun{networkBench: b, ctx: limited, network: network, cluster: cluster, tcp: tcp, copies: fullCopies}
	f, err := row.run(r)
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return err
	}
	term, err := cluster.Term()
	if err != nil {
		return err
	}
	verdict := "MISSED"
	if f.met && len(r.failures) == 0 && r.copies == fullCopies && term == firstTerm {
		verdict = "met"
	}
	fmt.Fprintf(b.out, networkColumns, row.key, nodes, f.result, f.aim, verdict, len(r.failures), r.copies,
		term-firstTerm, cluster.Rejected.Load(), fmt.Sprintf("%.0f%%", 100*r.cpuShare),
		fmt.Sprintf("%.0f%%", 100*r.stealShare), f.detail)
	if len(r.failures) > 0 {
		fmt.Fprintf(b.out, "  first error: %v\n", r.failures[0])
	}
	return nil
}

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

// fileSize returns the size of files that together take --duration at a rate, rounded down to whole MiB, but not below
// atLeast. --size overrides it.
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
	// The bytes that a node has received stand in for the content that it holds.
	return files, slices.Index(traffic.Received, slices.Min(traffic.Received)), err
}

// transferred is the outcome of measure, in bytes and bytes per second.
type transferred struct{ content, goodput, network, betweenNodes float64 }

// measure limits the links, and runs clients concurrently until the last one has finished.
func (r *networkRun) measure(clients int, client func(i int)) (transferred, error) {
	before, err := r.network.Traffic()
	if err != nil {
		return transferred{}, err
	}
	if err = r.network.Limit(r.megabits); err != nil {
		return transferred{}, err
	}
	r.moved.Store(0)
	began := time.Now()
	cpu := cpuOf(r.cluster) + ownCPU()
	ticks := readCPUTicks()
	var running sync.WaitGroup
	for i := range clients {
		running.Go(func() { client(i) })
	}
	running.Wait()
	seconds := time.Since(began).Seconds()
	content := float64(r.moved.Load())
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
