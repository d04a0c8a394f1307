package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

const usage = `usage: bench <command> [flags]

  suite      the standard set, side by side, on a dedicated server
  compare    programs by turns in one run, as ratios (--old, --new)
  cost       rate, CPU and device bytes under sustained load, compared with other stores (needs root)
  directory  'tiercel put' of many small files, new and unchanged
  largefile  one huge file in and out: speed and peak memory
  growth     whether writes, reads and listings get slower as the catalog grows
  jobs       the p99 of writes during a snapshot, a scrub and a rebalance
  s3         the same work over REST and over S3, by turns
  fairness   one tenant alone, and competing with slow uploads and idle connections
  access     the CPU of a small GET with 10,000 principals, against one token
  master     what thousands of simulated workers cost the master
  link       two linked clusters: lag, throughput, cost for clients
  network    large files on limited links, compared with plain TCP (needs root)
  encoding   erasure coding, compression and encryption, compared with MinIO (needs root)
  disks      nodes with many disks: memory, idle CPU, throughput, repair (needs root)
  releases   the time to publish a release, and to load a model compared with curl
  hub        a push by huggingface_hub, compared with 'put --release'; a dataset of 100,000 files
  backup     backup and restore with MinIO as the target, compared with restic
  changes    change feeds: their cost for writes, latency, catching up, idle consumers

bench <command> -h lists the flags.
`

// errUsage ends the program with status 2.
var errUsage = errors.New("wrong usage")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, os.Stdout, os.Args[1:])
	switch {
	case errors.Is(err, flag.ErrHelp):
	case errors.Is(err, errUsage):
		fmt.Fprintf(os.Stderr, "bench: %v\n%s", err, usage)
		os.Exit(2)
	case err != nil:
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, w io.Writer, arguments []string) error {
	if len(arguments) == 0 {
		return fmt.Errorf("%w: name a command", errUsage)
	}
	name := arguments[0]
	rest := arguments[1:]
	switch name {
	case "suite":
		return suiteCommand(ctx, w, rest)
	case "compare":
		return compareCommand(ctx, w, rest)
	case "cost":
		return costCommand(ctx, w, rest)
	case "directory":
		return directoryCommand(ctx, w, rest)
	case "largefile":
		return largeFileCommand(w, rest)
	case "growth":
		return growthCommand(w, rest)
	case "jobs":
		return jobsCommand(w, rest)
	case "s3":
		return s3Command(ctx, w, rest)
	case "fairness":
		return fairnessCommand(w, rest)
	case "access":
		return accessCommand(w, rest)
	case "master":
		return masterCommand(ctx, w, rest)
	case "link":
		return linkCommand(ctx, w, rest)
	case "network":
		return networkCommand(ctx, w, rest)
	case "encoding":
		return encodingCommand(ctx, w, rest)
	case "disks":
		return disksCommand(ctx, w, rest)
	case "releases":
		return releasesCommand(ctx, w, rest)
	case "hub":
		return hubCommand(ctx, w, rest)
	case "backup":
		return backupCommand(ctx, w, rest)
	case "changes":
		return changesCommand(ctx, w, rest)
	case "echo": // the baseline's child
		return serveBare(echo, func(address string) { fmt.Fprintf(w, "ready http=%s\n", address) })
	case "floor": // the child of compare --floor
		return serveFloor(rest, func(address string) { fmt.Fprintf(w, "ready http=%s\n", address) })
	}
	return fmt.Errorf("%w: there is no command %q", errUsage, name)
}

// newFlags makes a flag set that leaves messages to main.
func newFlags(name string) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	return flags
}

// parse reads flags. It rejects extra arguments, and values of the named flags that are not above zero.
func parse(flags *flag.FlagSet, arguments []string, positive ...string) error {
	if err := flags.Parse(arguments); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			flags.SetOutput(os.Stdout)
			flags.Usage()
			return err
		}
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("%w: unexpected argument %q", errUsage, flags.Arg(0))
	}
	for _, name := range positive {
		// Testing the text works for numbers, sizes and durations alike. Only a zero begins with "0": half a second
		// prints as "500ms". It does not work for floating-point flags.
		if value := flags.Lookup(name).Value.String(); value[0] == '0' || value[0] == '-' {
			return fmt.Errorf("%w: --%s must be above zero", errUsage, name)
		}
	}
	return nil
}
