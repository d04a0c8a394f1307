package manage

import (
	"context"

	tiercel "tiercel/clients/go"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/cli/jobview"
	"tiercel/node/config"
)

func rebalanceCommand() *cli.Command {
	var dryRun bool
	return startCommand(&cli.Command{
		Use:   "rebalance",
		Short: "Even out disk usage across the workers",
		Long: `Moves copies from fuller to emptier workers. It runs in the background and yields
to client traffic; 'tiercel jobs' shows, pauses and cancels it.`,
		Example: `  tiercel cluster rebalance --dry-run
  tiercel cluster rebalance --limit 50MiB/s --watch`,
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
damage found; with --watch the exit status is then 1. Each disk reads its own copies, so
--limit applies per disk.`,
		Example: `  tiercel cluster scrub
  tiercel cluster scrub --limit 20MiB/s --watch`,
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
