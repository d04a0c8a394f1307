package tools

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"time"

	"tiercel/actors/simtest"
	"tiercel/cmd/tiercel/internal/cli"
)

// simFlags of the simulation.
type simFlags struct {
	simtest.Params
	seed, runs uint64
	faults     []string
	log, trace bool
}

func simCommand() *cli.Command {
	f := &simFlags{}
	cmd := cli.Local(&cli.Command{
		Use:   "sim",
		Short: "Run a whole cluster in the deterministic simulation and check it",
		Long: `Runs the same actors as the server in one thread, in virtual time, with clients
and faults that are all drawn from the seed, and checks what must never break:
durability, linearizability, one master per epoch, health timing, agreement of
the catalogs, progress. The same seed gives the same run and the same hash on
every machine; each seed is run twice to prove it.

Kinds of faults (--faults takes parts of these names, default all):
  ` + strings.Join(simtest.FaultNames(), "\n  "),
		Example: `  tiercel tools sim --seed 7 --nodes 5
  tiercel tools sim --seed 1 --runs 100 --nodes 3 --faults kill,cut
  tiercel tools sim --seed 42 --nodes 5 --log 2>run.log`,
	}, func(c *cli.Call) error {
		return simulate(c, f)
	})
	flags := cmd.Flags()
	flags.Uint64Var(&f.seed, "seed", 1, "seed of the first run")
	flags.Uint64Var(&f.runs, "runs", 1, "number of consecutive seeds to run")
	flags.IntVar(&f.Nodes, "nodes", 3, "nodes of the cluster, 1 to 50")
	flags.IntVar(&f.Clients, "clients", 4, "clients that write and read")
	flags.IntVar(&f.Operations, "operations", 25, "operations of each client")
	flags.IntVar(&f.FaultCount, "fault-count", 5, "faults of one run")
	flags.StringSliceVar(&f.faults, "faults", nil, "kinds of faults, by parts of their names")
	flags.DurationVar(&f.Horizon, "horizon", 12*time.Second, "virtual time in which faults happen")
	flags.BoolVar(&f.log, "log", false, "write what the nodes log to standard error")
	flags.BoolVar(&f.trace, "trace", false, "write every event to standard error")
	return cmd
}

// The limits of a simulation: beyond them it only takes longer.
const (
	maxSimNodes   = 50
	maxSimClients = 64
	maxSimOps     = 10_000
)

func (f *simFlags) params(c *cli.Call) (simtest.Params, error) {
	switch {
	case f.Nodes < 1 || f.Nodes > maxSimNodes:
		return simtest.Params{}, fmt.Errorf("--nodes is %d; it must be 1 to %d", f.Nodes, maxSimNodes)
	case f.Clients < 1 || f.Clients > maxSimClients:
		return simtest.Params{}, fmt.Errorf("--clients is %d; it must be 1 to %d", f.Clients, maxSimClients)
	case f.Operations < 1 || f.Operations > maxSimOps:
		return simtest.Params{}, fmt.Errorf("--operations is %d; it must be 1 to %d", f.Operations, maxSimOps)
	case f.runs < 1 || f.FaultCount < 0 || f.Horizon <= 0:
		return simtest.Params{}, errors.New("--runs and --horizon must be positive, --fault-count not negative")
	}
	faults, err := simtest.FaultsNamed(f.faults, f.Nodes)
	p := f.Params
	p.Faults = faults
	// The empty pattern matches every name, so the seed may vary all tunable limits. nil would keep their defaults.
	p.Knobs = regexp.MustCompile("")
	if f.log {
		p.Log = slog.New(slog.NewTextHandler(c.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	if f.trace {
		p.Trace = c.Stderr
	}
	return p, err
}

// simulate plays the seeds, each twice, and stops at the first violation.
func simulate(c *cli.Call, f *simFlags) error {
	p, err := f.params(c)
	if err != nil {
		return cli.Usage(err)
	}
	for n := range f.runs {
		p.Seed = f.seed + n
		out := simtest.Run(p)
		// The second run only checks that the hash is the same, and would repeat all output.
		quiet := p
		quiet.Log = nil
		quiet.Trace = nil
		again := simtest.Run(quiet)
		if c.JSON {
			if err := simulatedJSON(c, p.Seed, &out, again.Hash == out.Hash); err != nil {
				return err
			}
			continue
		}
		fmt.Fprintf(c, "seed %d: hash %016x, %d events in %v of virtual time, %d operations; faults: %s\n",
			p.Seed, out.Hash, out.Events, out.Elapsed.Round(time.Millisecond), len(out.History),
			cmp.Or(simtest.DescribeFired(out.Fired), "none"))
		if again.Hash != out.Hash {
			fmt.Fprintf(c, "  the second run has hash %016x: something is not deterministic\n", again.Hash)
		}
		for _, v := range out.Violations {
			fmt.Fprintln(c, "  violation "+v)
		}
		if len(out.Violations) > 0 || again.Hash != out.Hash {
			f.replay(c, p.Seed)
			return cli.ErrReported
		}
	}
	return nil
}

// simulatedJSON writes the result for a seed as one line of JSON.
func simulatedJSON(c *cli.Call, seed uint64, out *simtest.Outcome, same bool) error {
	err := c.PrintJSON(map[string]any{
		"seed": seed, "hash": fmt.Sprintf("%016x", out.Hash), "deterministic": same, "events": out.Events,
		"virtual_ms": out.Elapsed.Milliseconds(), "operations": len(out.History), "faults": out.Fired,
		// The copy makes an empty list [] instead of null.
		"violations": append([]string{}, out.Violations...),
	})
	if err == nil && (len(out.Violations) > 0 || !same) {
		err = cli.ErrReported
	}
	return err
}

// replay prints the one command that shows the same run again.
func (f *simFlags) replay(out io.Writer, seed uint64) {
	command := fmt.Sprintf(
		"tiercel tools sim --seed %d --nodes %d --clients %d --operations %d --fault-count %d --horizon %v",
		seed, f.Nodes, f.Clients, f.Operations, f.FaultCount, f.Horizon)
	if len(f.faults) > 0 {
		command += fmt.Sprintf(" --faults %q", strings.Join(f.faults, ","))
	}
	fmt.Fprintln(out, "replay with: "+command+" --log")
}
