package tools

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/load"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/node/config"
)

const (
	// benchPrefix is the default directory. It belongs to tier 3.
	benchPrefix   = "/tmp/bench/"
	benchDuration = 10 * time.Second
	// benchGrace is how long in-flight requests may continue after Ctrl-C.
	benchGrace = time.Second
	// Limits for the default of --files: enough files to spread the reads, few enough to be stored quickly.
	benchFiles, fewestBenchFiles = 10_000, 4
	benchFilesBytes              = 256 << 20
)

// benchFlags of the load generator.
type benchFlags struct {
	size, tier, prefix string
	connections        int
	duration           time.Duration
	requests, files    int64
	keep               bool
}

func benchCommand() *cli.Command {
	var f benchFlags
	cmd := cli.Tenant(&cli.Command{
		Use:   "bench [WORKLOAD…]",
		Short: "Put a server under load and measure it",
		Long: `Runs workloads against a server or cluster, one after the other: put, get, mixed (three
reads for each write) and delete; without WORKLOAD, all of them. Each lasts --duration, or
--requests. The files for get, mixed and delete are stored first and not measured.

Each connection sends its next request after the previous response. A request counts only if
its response is correct; every read is compared with the checksum of what was written.
Temporary refusals (429, 503) are retried after Retry-After and counted by code; the wait is
part of the latency. Latency includes the network. On the server's own machine, this client
competes with it for processor time.

The report shows how many copies were durable when writes were acknowledged. That depends on
the tier. The default --prefix is in tier 3, whose writes are acknowledged before they are
synced. For another tier, use --tier or a --prefix such as /projects/.

Files go into a new directory below --prefix, which is removed at the end unless --keep is
given. Ctrl-C stops the load, prints the results so far and removes the directory.`,
		Example: `  tiercel tools bench
  tiercel tools bench put --tier 1 --connections 64 --duration 30s
  tiercel tools bench put get --size 8MiB --connections 4 --requests 200
  tiercel tools bench mixed --prefix /projects/load --tenant acme --output json > result.json`,
		Args:              benchWorkloads,
		ValidArgsFunction: completeWorkloads,
	}, func(c *cli.Call) error {
		o, err := f.options(c)
		if err != nil {
			return err
		}
		return bench(c, f.keep, o)
	})
	flags := cmd.Flags()
	flags.StringVar(&f.size, "size", "4KiB", "`SIZE` of each file, such as 4KiB or 8MiB")
	flags.IntVar(&f.connections, "connections", 16, "connections, each with one request in flight, `N` from 1 to 1024")
	flags.DurationVar(&f.duration, "duration", benchDuration, "how long each workload lasts")
	flags.Int64Var(&f.requests, "requests", 0,
		"`N` requests in each workload, however long they take, instead of --duration")
	flags.Int64Var(&f.files, "files", 0,
		"`N` files stored first for get, mixed and delete (default: 256 MiB of them, at most 10000)")
	flags.StringVar(&f.tier, "tier", "",
		"`TIER` of the files: 1 critical, 2 important, 3 rebuildable (default: by path)")
	flags.StringVar(&f.prefix, "prefix", benchPrefix, "`DIR` in which a new directory is made for the files")
	flags.BoolVar(&f.keep, "keep", false, "do not delete the files at the end")
	return cmd
}

// benchWorkloads checks the names of workloads.
func benchWorkloads(_ *cli.Command, words []string) error {
	known := cli.Strings(load.Workloads())
	for _, word := range words {
		if !slices.Contains(known, word) {
			return fmt.Errorf("unknown workload %q; %s", word, cli.Suggest(word, known))
		}
	}
	return nil
}

// options validates the flags and returns the options of the load.
func (f *benchFlags) options(c *cli.Call) (load.Options, error) {
	wrong := func(format string, args ...any) (load.Options, error) {
		return load.Options{}, cli.Usagef(format, args...)
	}
	size, err := config.ParseBytes(f.size)
	if err != nil {
		return wrong("--size: %w", err)
	}
	tier, err := cli.ParseTier(f.tier)
	if err != nil {
		return load.Options{}, err
	}
	given := c.Changed
	switch {
	case size > model.MaxContentBytes:
		return wrong("--size %s is more than a file may have, 5 TiB", f.size)
	case f.connections < 1 || f.connections > cli.MaxJobs:
		return wrong("--connections %d is not between 1 and %d", f.connections, cli.MaxJobs)
	case given("duration") && given("requests"):
		return wrong("only one of --duration and --requests can end a workload")
	case f.duration <= 0:
		return wrong("--duration %s must be greater than zero", f.duration)
	case given("requests") && f.requests < 1:
		return wrong("--requests %d must be at least 1", f.requests)
	case given("files") && f.files < 1:
		return wrong("--files %d must be at least 1", f.files)
	}
	o := load.Options{
		SizeBytes: size, Connections: f.connections, Tier: tier, Requests: f.requests, Files: f.files,
		Grace: benchGrace,
	}
	if f.requests == 0 {
		o.Duration = f.duration
	}
	// By default, as many files as fit into benchFilesBytes, but no more than the requests can read.
	if f.files == 0 {
		o.Files = min(benchFiles, max(fewestBenchFiles, benchFilesBytes/max(1, size)))
		if f.requests > 0 {
			o.Files = min(o.Files, f.requests)
		}
	}
	o.Dir, err = f.directory()
	return o, err
}

// directory returns a new, unique directory below the prefix.
func (f *benchFlags) directory() (string, error) {
	random := make([]byte, 4)
	_, _ = rand.Read(random) // it never fails
	dir := fmt.Sprintf("%s/%s-%x/", strings.TrimSuffix(f.prefix, "/"),
		time.Now().UTC().Format("20060102-150405"), random)
	// With room for the names of files below it.
	if err := model.CheckPath(dir + strings.Repeat("f", 24)); err != nil {
		return "", cli.Usagef("--prefix %q is not a directory: %s", f.prefix, cli.Reason(err))
	}
	return dir, nil
}

// bench runs the load, prints the report and then cleans up, so that a second Ctrl-C
// costs the cleaning at most.
func bench(c *cli.Call, keep bool, o load.Options) error {
	ctx := c.Context()
	conn := c.Conn
	o.Connect = func(onRetry func(error, time.Duration)) (*tiercel.Client, error) {
		one := c.Options
		one.Conns = 1
		one.OnRetry = onRetry
		return cli.NewClient(one)
	}
	if !c.Quiet {
		o.Note = c.Note
	}
	workloads := load.Workloads()
	if len(c.Args) > 0 {
		workloads = nil
		for _, arg := range c.Args {
			workloads = append(workloads, load.Workload(arg))
		}
	}
	// Fail early if the server is unreachable or refuses the token.
	if _, _, err := conn.Find(ctx, o.Dir+"nothing"); err != nil {
		return err
	}
	report := load.Run(ctx, workloads, o)
	printed := printBench(c, conn.Server(), keep, &report)
	if !keep {
		if err := removeBench(c, &report); err != nil {
			return err
		}
	}
	if printed != nil {
		return printed
	}
	return benchOutcome(&report)
}

// cleaningPasses limits how often the cleanup lists the directory. An interrupted write can arrive after the first
// pass.
const cleaningPasses = 5

// removeBench deletes the benchmark's files. It runs even if the load was interrupted; a new interruption stops it.
func removeBench(c *cli.Call, report *load.Report) error {
	ctx := c.Context()
	// Ctrl-C has ended the load, but not the cleanup. A second one ends the process.
	if ctx.Err() != nil {
		ctx = context.WithoutCancel(ctx)
	}
	dir := report.Directory
	if !c.Quiet {
		c.Note("removing " + dir)
	}
	for range cleaningPasses {
		sum, err := transfer.Remove(ctx, c.Conn, []string{dir}, transfer.RemoveOptions{
			Jobs: report.Connections, Recursive: true, Force: true,
		})
		switch {
		case err != nil:
			return err
		case !sum.OK():
			why := sum.Stopped
			if len(sum.Failed) > 0 {
				why = sum.Failed[0].Path + ": " + sum.Failed[0].Error
			}
			return model.Errorf(model.CodeUnavailable, "",
				"%s could not be removed: %s; later, 'tiercel rm -r %s' does it", dir, why, dir)
		// Only a pass that finds nothing shows that the directory is empty.
		case sum.Files == 0:
			if n := report.Unfinished(); n > 0 {
				c.Notef("%s cut off; should one take effect later, 'tiercel rm -r %s' removes what it stored",
					cli.Count(n, "request"), dir)
			}
			return nil
		}
	}
	return nil
}

// completeWorkloads offers the workloads that are not on the command line yet.
func completeWorkloads(_ *cli.Command, given []string, _ string) (out []string, _ cobra.ShellCompDirective) {
	for _, w := range load.Workloads() {
		if !slices.Contains(given, string(w)) {
			out = append(out, string(w))
		}
	}
	return out, cobra.ShellCompDirectiveNoFileComp
}
