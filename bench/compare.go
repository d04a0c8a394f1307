package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/bench/serial"
)

// program is a server that takes part in a comparison.
type program struct {
	name  string
	path  string
	weed  bool // SeaweedFS, not Tiercel
	floor bool // this program as a floor
}

// compareOptions configures a comparison.
type compareOptions struct {
	programs []program // the others are compared with the first
	works    []work
	oldWork  []work // if set, the first program runs this one instead
	dataDir  string
	rounds   int
	turn     time.Duration // for which one program works in one round
	warmUp   time.Duration // of each program in each workload, not measured
	actors   time.Duration // for which each program is profiled after the rounds; 0: not at all
	profiles string        // directory for those profiles; "": none
}

const compareHelp = `Runs programs by turns on the same workloads and tells each figure's ratio to --old, with the
interval that holds the true ratio with a probability of 99 %. With 1 in it, it may be noise.

  go build -o /tmp/old ./cmd/tiercel     # before a change
  go build -o /tmp/new ./cmd/tiercel     # after it
  go run ./bench compare --old /tmp/old --new /tmp/new --work put4k

`

func compareCommand(ctx context.Context, w io.Writer, arguments []string) error {
	o := compareOptions{works: works}
	var before, weed, report string
	var after []program
	flags := newFlags("compare")
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), compareHelp)
		flags.PrintDefaults()
	}
	flags.StringVar(&before, "old", "", "the server `program` that the others are compared with")
	flags.Func("new", "`program` to compare, or name=program; may be repeated", func(text string) error {
		p := program{name: "new", path: text}
		if name, path, named := strings.Cut(text, "="); named {
			p.name = name
			p.path = path
		}
		after = append(after, p)
		return nil
	})
	flags.StringVar(&weed, "weed", "", "SeaweedFS's `program` weed (4.x), to compare as well")
	withFloor := flags.Bool("floor", false, "compare a server as well that only appends and syncs")
	flags.Func("work", "`workloads`, separated by commas: "+strings.Join(workKeys(), ", ")+" (default all)",
		func(text string) (err error) {
			o.works, err = worksByKey(text)
			return err
		})
	flags.Func("old-work", "the `workload` that --old runs instead, to compare two workloads",
		func(text string) (err error) {
			o.oldWork, err = worksByKey(text)
			return err
		})
	flags.IntVar(&o.rounds, "rounds", 40, "in which each program gets one turn; four times as many halve the noise")
	flags.DurationVar(&o.turn, "turn", 250*time.Millisecond, "length of a turn")
	flags.DurationVar(&o.warmUp, "warm-up", 2*time.Second, "of each program in each workload, not measured")
	flags.DurationVar(&o.actors, "actors", 0,
		"also report the serial time of each actor, from profiles of this `length` (20s gives about 5 %)")
	flags.StringVar(&o.profiles, "profile", "", "existing `directory` in which --actors keeps its CPU profiles")
	flags.StringVar(&o.dataDir, "data-dir", "",
		"`directory` on the disk that is measured (default: the system's for temporary files)")
	flags.StringVar(&report, "json", "", "`file` for all figures, of each round too")
	if err := parse(flags, arguments, "turn", "warm-up"); err != nil {
		return err
	}
	o.programs = append([]program{{name: "old", path: before}}, after...)
	if weed != "" {
		o.programs = append(o.programs, program{name: "weed", path: weed, weed: true})
	}
	if *withFloor {
		self, err := os.Executable()
		if err != nil {
			return fmt.Errorf("find the bench itself: %w", err)
		}
		o.programs = append(o.programs, program{name: "floor", path: self, floor: true})
	}
	if err := o.check(); err != nil {
		return err
	}
	results, err := compare(ctx, o)
	if len(results) == 0 {
		return err
	}
	fmt.Fprintf(w, "%s\n", machine())
	if report != "" {
		err = errors.Join(err, writeJSON(report, results))
	}
	err = errors.Join(err, comparisonTable(w, results))
	for _, c := range results {
		if len(c.actors) > 0 {
			err = errors.Join(err, serial.Table(w, c.Name, c.actors))
		}
	}
	return err
}

func (o *compareOptions) check() error {
	if o.programs[0].path == "" || len(o.programs) < 2 {
		return fmt.Errorf("%w: compare needs --old and at least one --new or --weed", errUsage)
	}
	if o.rounds < minRounds {
		return fmt.Errorf("%w: --rounds must be at least %d, or chance decides", errUsage, minRounds)
	}
	seen := make(map[string]bool)
	for i, p := range o.programs {
		if _, err := os.Stat(p.path); err == nil { // leave other names to PATH
			if o.programs[i].path, err = filepath.Abs(p.path); err != nil {
				return fmt.Errorf("find %s: %w", p.path, err)
			}
		}
		if seen[p.name] {
			return fmt.Errorf("%w: two programs are called %q; name them: --new name=program", errUsage, p.name)
		}
		seen[p.name] = true
	}
	return nil
}

// compare runs each workload on all programs; the results include those before an error.
func compare(ctx context.Context, o compareOptions) ([]comparison, error) {
	var results []comparison
	for _, w := range o.works {
		var c comparison
		err := inDirectory(o.dataDir, func(dir string) (err error) {
			c, err = o.run(ctx, w, dir)
			return err
		})
		if ctx.Err() != nil { // the interrupt may have made the programs fail
			err = ctx.Err()
		}
		if err != nil {
			return results, fmt.Errorf("%s: %w", w.key, err)
		}
		for _, p := range c.Programs[1:] {
			fmt.Fprintf(os.Stderr, "%s: %s: %s\n", w.key, p.Name, p.verdict())
		}
		results = append(results, c)
	}
	return results, nil
}

// run runs one workload: every program on a new data directory, by turns.
func (o *compareOptions) run(ctx context.Context, w work, dir string) (c comparison, err error) {
	var all []*contender
	defer func() {
		for _, each := range all {
			err = errors.Join(err, each.end())
		}
	}()
	for i, p := range o.programs {
		if !w.runsOn(p) {
			continue
		}
		own := w
		if i == 0 && o.oldWork != nil {
			own = o.oldWork[0]
		}
		each, err := startContender(p, own, filepath.Join(dir, strconv.Itoa(i)))
		if err != nil {
			return c, err
		}
		all = append(all, each)
		if err := each.prepare(o.warmUp); err != nil {
			return c, fmt.Errorf("%s: %w", p.name, err)
		}
	}
	for round := range o.rounds {
		for _, i := range turns(round, len(all)) {
			if err := ctx.Err(); err != nil {
				return c, err
			}
			if err := all[i].turn(round, o.turn); err != nil {
				return c, fmt.Errorf("%s: %w", all[i].name, err)
			}
		}
	}
	if c, err = compareRounds(w, all); err == nil && o.actors > 0 {
		c.actors, err = o.profileActors(ctx, all)
	}
	return c, err
}

// profileActors profiles the programs by turns. A profile slows a server, so these turns are not part of the rounds.
func (o *compareOptions) profileActors(ctx context.Context, all []*contender) ([]serial.Program, error) {
	all = slices.DeleteFunc(slices.Clone(all), func(c *contender) bool { return len(c.profilers) == 0 })
	results := make([]serial.Program, len(all))
	for round := range max(1, int(o.actors/profileLength)) {
		for _, i := range turns(round, len(all)) {
			if err := all[i].profiledTurn(ctx, o.rounds+round, o.profiles, &results[i]); err != nil {
				return nil, fmt.Errorf("%s: %w", all[i].name, err)
			}
		}
	}
	return results, nil
}

// turns returns the order of n programs in a round. It is reversed in every second one (ABBA), so that neither a
// machine that becomes slower nor the place in the round favours any program.
func turns(round, n int) []int {
	order := make([]int, n)
	for i := range order {
		order[i] = i
	}
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}
