package manage

import (
	"cmp"
	"context"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/cli/jobview"
	"tiercel/cmd/tiercel/internal/config"
)

func rebalanceCommand() *cli.Command {
	var dryRun bool
	return startCommand(&cli.Command{
		Use:   "rebalance",
		Short: "Even out disk usage across the workers",
		Long: `Moves copies from fuller to emptier workers. It runs in the background and yields
to client traffic; 'tiercel jobs' shows, pauses and cancels it.`,
		Example: `  tiercel rebalance --dry-run
  tiercel rebalance --limit 50MiB/s --watch`,
	}, &dryRun, func(ctx context.Context, conn *tiercel.Client, limit int64) (tiercel.Started, error) {
		return conn.Rebalance(ctx, dryRun, limit)
	})
}

func scrubCommand() *cli.Command {
	return startCommand(&cli.Command{
		Use:   "scrub",
		Short: "Check every copy against its digest now",
		Long: `Reads every copy on every worker and compares it with the digest in the log. A copy that
differs is quarantined, and replaced from an intact copy if one exists. The job lists the
damage found; with --watch the exit status is then 1. Each worker reads its own copies, so
--limit applies per worker.`,
		Example: `  tiercel scrub
  tiercel scrub --limit 20MiB/s --watch`,
	}, nil, func(ctx context.Context, conn *tiercel.Client, limit int64) (tiercel.Started, error) {
		return conn.Scrub(ctx, limit)
	})
}

// startCommand completes a command that starts a job and takes no arguments. start sends the request; its limit is in
// bytes a second, 0: none was given. dryRun becomes the flag --dry-run; nil: the job has none.
func startCommand(
	cmd *cli.Command, dryRun *bool,
	start func(ctx context.Context, conn *tiercel.Client, limit int64) (tiercel.Started, error),
) *cli.Command {
	var (
		w     jobview.Watch
		limit string
	)
	cli.Client(cmd, func(c *cli.Call) error {
		if err := w.Check(); err != nil {
			return err
		}
		if dryRun != nil && *dryRun && w.On {
			return cli.Usagef("--dry-run and --watch cannot be used together")
		}
		rate, err := parseRate("limit", limit)
		if err != nil {
			return err
		}
		answer, err := start(c.KeepRaw(), c.Conn, rate)
		return jobview.Started(c, &w, answer, err)
	})
	w.AddTo(cmd.Flags())
	if dryRun != nil {
		cmd.Flags().BoolVar(dryRun, "dry-run", false, "only show what would move")
	}
	cmd.Flags().StringVar(&limit, "limit", "",
		"at most this `RATE`, such as 50MiB/s, below the cluster's own limit; also applies to a running job")
	return cmd
}

func drainCommand() *cli.Command {
	var (
		w                   jobview.Watch
		dryRun, cancel, yes bool
	)
	cmd := cli.Client(&cli.Command{
		Use:   "drain WORKER",
		Short: "Empty a worker, so that it can be removed",
		Long: `The worker gets no new data. Each of its copies is removed after it has been copied
elsewhere. When the worker is empty, 'tiercel workers remove' removes it permanently.
--cancel lets it accept new data again; moved copies do not move back.

If too few hosts would remain for the copies of a tier, or for failover, the command says so
and, on a terminal, starts nothing. With --yes, or in a script, it warns and drains anyway,
and leaves one copy on each remaining host.`,
		Example: `  tiercel drain store-2 --dry-run
  tiercel drain store-2 --watch
  tiercel drain store-2 --cancel`,
	}, func(c *cli.Call) error {
		if err := w.Check(); err != nil {
			return err
		}
		if dryRun && cancel || (dryRun || cancel) && w.On {
			return cli.Usagef("only one of --dry-run, --cancel and --watch can be given")
		}
		if !cancel && !dryRun && !yes && cli.IsTerminal(c.Stderr) { // existing scripts continue to work
			if err := checkRemainingHosts(c, c.Args[0]); err != nil {
				return err
			}
		}
		if !cancel {
			answer, err := c.Conn.Drain(c.KeepRaw(), c.Args[0], dryRun)
			return jobview.Started(c, &w, answer, err)
		}
		_, err := c.Conn.CancelDrain(c.KeepRaw(), c.Args[0])
		if err != nil || c.JSON && c.Raw != nil {
			return c.ShowRaw(err, nil)
		}
		drained, _ := c.Conn.Worker(c.Context(), c.Args[0]) // only for its id
		result := map[string]any{"worker_id": cmp.Or(drained.WorkerID, c.Args[0]), "draining": false}
		return c.Result(result, nil, "%s accepts new data again\n", c.Args[0])
	})
	w.AddTo(cmd.Flags())
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would move, and what blocks the drain")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the drain, so that the worker accepts new data")
	cmd.Flags().BoolVar(&yes, "yes", false, "drain even if too few hosts remain for all copies or for failover")
	return cmd
}

// checkRemainingHosts returns an error if a dry run warns of a shortage that the drain would cause.
func checkRemainingHosts(c *cli.Call, worker string) error {
	trial, err := c.Conn.Drain(c.Context(), worker, true)
	if err != nil || trial.Plan == nil || len(trial.Plan.Warnings) == 0 {
		return err
	}
	return model.Errorf(model.CodeConflict, "drain "+worker, `not started, because too few hosts would remain:
  - %s
Add a node on another host first ('tiercel server --join ADDRESS'), or accept this with --yes.
With --yes, the data keeps at most one copy on each remaining host. The drain cannot finish while
fewer hosts remain than the min_copies of a tier ('tiercel tier show').`,
		strings.Join(trial.Plan.Warnings, "\n  - "))
}

// parseRate reads a limit such as 50MiB/s; an empty string is 0, which means no per-job limit.
func parseRate(flag, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	n, err := config.ParseRate(text)
	if err != nil {
		return 0, cli.Usagef("--%s: %w", flag, err)
	}
	if n == 0 {
		return 0, cli.Usagef("--%s must be greater than zero; leave it out for the cluster's own limit", flag)
	}
	return n, nil
}
