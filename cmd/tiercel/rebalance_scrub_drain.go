package main

import (
	"cmp"
	"context"

	tiercel "tiercel/clients/go"
)

// startCommands returns the commands that start a job.
func (a *app) startCommands() []*command {
	return []*command{a.rebalanceCommand(), a.drainCommand(), a.scrubCommand()}
}

func (a *app) rebalanceCommand() *command {
	var dryRun bool
	return a.startCommand(&command{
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

func (a *app) scrubCommand() *command {
	return a.startCommand(&command{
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
func (a *app) startCommand(
	cmd *command, dryRun *bool,
	start func(ctx context.Context, conn *tiercel.Client, limit int64) (tiercel.Started, error),
) *command {
	var (
		w     watch
		limit string
	)
	cmd.Args = wantArgs(0, 0, "")
	a.clientCommand(cmd, func(c *command, r *remote, _ []string) error {
		if err := w.check(); err != nil {
			return err
		}
		if dryRun != nil && *dryRun && w.on {
			return usagef("--dry-run starts nothing that --watch could follow")
		}
		rate, err := parseRate("limit", limit)
		if err != nil {
			return err
		}
		answer, err := start(r.keepRaw(c), r.conn, rate)
		return a.started(c, r, &w, answer, err)
	})
	w.addTo(cmd.Flags())
	if dryRun != nil {
		cmd.Flags().BoolVar(dryRun, "dry-run", false, "only show what would move")
	}
	cmd.Flags().StringVar(&limit, "limit", "",
		"at most this `RATE`, such as 50MiB/s, below the cluster's own limit; also applies to a running job")
	return cmd
}

func (a *app) drainCommand() *command {
	var (
		w              watch
		dryRun, cancel bool
	)
	cmd := a.clientCommand(&command{
		Use:   "drain WORKER",
		Short: "Empty a worker, so that it can be removed",
		Long: `The worker gets no new data. Each of its copies is removed after it has been copied
elsewhere. When it is empty, 'tiercel workers remove' removes it permanently. --cancel lets
it accept new data again; moved copies do not move back.`,
		Example: `  tiercel drain store-2 --dry-run
  tiercel drain store-2 --watch
  tiercel drain store-2 --cancel`,
		Args: wantArgs(1, 1, "one WORKER"),
	}, func(c *command, r *remote, args []string) error {
		if err := w.check(); err != nil {
			return err
		}
		if dryRun && cancel || (dryRun || cancel) && w.on {
			return usagef("only one of --dry-run, --cancel and --watch can be given")
		}
		if !cancel {
			answer, err := r.conn.Drain(r.keepRaw(c), args[0], dryRun)
			return a.started(c, r, &w, answer, err)
		}
		_, err := r.conn.CancelDrain(r.keepRaw(c), args[0])
		if err != nil || r.output == "json" && r.raw != nil {
			return a.orJSON(r, err)
		}
		drained, _ := r.conn.Worker(c.Context(), args[0]) // only for its id
		result := map[string]any{"worker_id": cmp.Or(drained.WorkerID, args[0]), "draining": false}
		return a.printResult(r.output, result, "%s takes new content again\n", args[0])
	})
	w.addTo(cmd.Flags())
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would move, and what blocks the drain")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the drain, so that the worker accepts new data")
	return cmd
}
