package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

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

// Rows that read have a node without a copy. Rows that measure time have few nodes, because all share the processors.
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
	b, rates := &networkBench{out: w}, sizes{100, 1000}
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
		b.megabits, b.baselines, b.peak = rate, make(map[procs.Path]tcpBaseline), 0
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
	cluster, err := procs.Start(procs.Options{Binary: b.binary, Dir: dir, Nodes: nodes, Network: network})
	if err != nil {
		return err
	}
	defer cluster.Kill()
	if err := cluster.WaitCopies(ctx, fullCopies); err != nil {
		return err
	}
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
