package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/bench/master"
)

// sizes is a list of numbers as a flag.
type sizes []int

// String implements flag.Value.
func (s *sizes) String() string {
	var words []string
	for _, n := range *s {
		words = append(words, strconv.Itoa(n))
	}
	return strings.Join(words, ",")
}

// Set implements flag.Value.
func (s *sizes) Set(text string) error {
	*s = nil
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(word))
		if err != nil || n < 1 {
			return fmt.Errorf("%q is not a number above zero", word)
		}
		*s = append(*s, n)
	}
	return nil
}

// masterCommand measures the master's actors with thousands of simulated
// workers, no server and no disk.
func masterCommand(ctx context.Context, w io.Writer, arguments []string) error {
	workers := sizes{1000, 2500, 5000, 10000}
	var o master.Options
	var profiles string
	flags := newFlags("master")
	flags.Var(&workers, "workers", "`sizes` of cluster, one run each")
	flags.IntVar(&o.Disks, "disks", 0, "of each worker; 0: only its data directory")
	flags.Uint64Var(&o.Seed, "seed", 1, "of all chance in the simulation")
	flags.DurationVar(&o.Interval, "interval", 30*time.Second, "of the workers' heartbeats, in virtual time")
	flags.IntVar(&o.Killed, "killed", 20, "workers that fall silent")
	flags.StringVar(&profiles, "profile", "", "`directory` for CPU profiles, two for each size: joining, then everyday")
	volumes := flags.Int("volumes", 0, "measure idle master, status and failover with this many sealed volumes instead")
	flags.Float64Var(&o.DeadShare, "dead-share", 0.1, "of each of these volumes; from 0.3 they all wait for compaction")
	repair := flags.Int("repair", 0, "measure the repair of a lost worker with this many `copies` of 1 GiB instead")
	restart := flags.Int("restart", 0, "measure how a voter opens an index with this many `volumes` instead")
	if err := parse(flags, arguments, "interval", "killed"); err != nil {
		return err
	}
	if o.Disks < 0 || (o.Disks > 0 && *volumes+*repair+*restart > 0) {
		return fmt.Errorf("%w: --disks cannot be negative, or go with --volumes, --repair or --restart", errUsage)
	}
	if profiles != "" {
		if err := os.MkdirAll(profiles, 0o755); err != nil {
			return fmt.Errorf("make the directory for profiles: %w", err)
		}
		// o.Workers is read at each call, so every size gets its own files.
		o.Measuring = func(part string) func() {
			return profile(filepath.Join(profiles, fmt.Sprintf("%d-%s.pprof", o.Workers, part)))
		}
	}
	if *restart > 0 {
		o.Workers = slices.Max(workers)
		took, heap, err := master.RunRestart(o, *restart)
		if err == nil {
			fmt.Fprintf(w, "%s\n%d volumes: %.1f s, %d MiB of heap\n", machine(), *restart, took.Seconds(), heap>>20)
		}
		return err
	}
	if *volumes > 0 || *repair > 0 {
		return masterWithVolumes(w, &o, workers, *volumes, *repair)
	}
	var all []master.Result
	var failed error
	for _, n := range workers {
		if failed = ctx.Err(); failed != nil {
			break
		}
		o.Workers = n
		// The storm brake engages when more than 30 % of the workers vanish together. A tenth stays well below that.
		if o.Killed*10 > n {
			failed = fmt.Errorf("%w: with --killed %d of %d workers the storm brake would be what is measured",
				errUsage, o.Killed, n)
			break
		}
		r, err := master.Run(o)
		if err != nil {
			failed = fmt.Errorf("%d workers: %w", n, err)
			break
		}
		fmt.Fprintf(os.Stderr, "%d workers: %s\n", n, r.Took.Round(time.Second))
		all = append(all, r)
	}
	fmt.Fprintf(w, "%s\n", machine())
	return errors.Join(failed, master.Write(w, all))
}

// masterWithVolumes prints one row for each size of cluster: about repair if copies is not 0, else about volumes.
func masterWithVolumes(w io.Writer, o *master.Options, workers sizes, volumes, copies int) error {
	// Each volume has three copies, and repair needs a fourth worker.
	if slices.Min(workers) < 4 {
		return fmt.Errorf("%w: volumes need at least 4 workers", errUsage)
	}
	// The negated form also rejects NaN.
	if !(o.DeadShare >= 0 && o.DeadShare < 1) {
		return fmt.Errorf("%w: --dead-share must be at least 0 and less than 1", errUsage)
	}
	head := master.VolumesHead
	if copies > 0 {
		head = "| workers | repair of a lost worker, virtual time |\n|--:|--:|"
	}
	fmt.Fprintf(w, "%s\n%s\n", machine(), head)
	for _, o.Workers = range workers {
		var row any
		var err error
		if copies > 0 {
			var took time.Duration
			took, _, err = master.RunRepair(*o, copies)
			row = fmt.Sprintf("| %d | %v |", o.Workers, took)
		} else {
			row, err = master.RunVolumes(*o, volumes)
		}
		if err != nil {
			return fmt.Errorf("%d workers: %w", o.Workers, err)
		}
		fmt.Fprintln(w, row)
	}
	return nil
}

// profile writes a CPU profile until done is called.
func profile(path string) (done func()) {
	f, err := os.Create(path)
	if err == nil {
		err = pprof.StartCPUProfile(f)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench: no profile:", err)
		return func() {}
	}
	return func() {
		pprof.StopCPUProfile()
		if err := f.Close(); err != nil {
			fmt.Fprintln(os.Stderr, "bench: the profile is not whole:", err)
		}
	}
}
