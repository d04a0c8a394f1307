package manage

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/cli/jobview"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// drain holds the flags of the command.
type drain struct {
	watch                     jobview.Watch
	dryRun, cancel, yes, host bool
}

func drainCommand() *cli.Command {
	var d drain
	cmd := cli.Client(&cli.Command{
		Use:   "drain DISK|WORKER|HOST",
		Short: "Empty a disk, a worker or a whole host, so that it can be removed",
		Long: `The worker gets no new data. Each of its copies is removed after it has been copied
elsewhere. When the worker is empty, 'tiercel workers rm' removes it permanently.
--cancel lets it accept new data again; moved copies do not move back.

WORKER:PATH or the id of a disk drains only that disk; 'tiercel disks rm' removes it.
The name of a host drains all its workers. If a worker has the same name, add --host.
For a reboot, use 'tiercel cluster maintenance' instead.

If too few hosts would remain for the copies of a tier, or for failover, the command says so
and, on a terminal, starts nothing. With --yes, or in a script, it warns and drains anyway,
and leaves one copy on each remaining host. The same applies if too few hosts would remain
for an erasure scheme: its content moves to replicas, which take more space.`,
		Example: `  tiercel cluster drain store-2 --dry-run
  tiercel cluster drain store-2 --watch
  tiercel cluster drain store-2:/mnt/b --watch
  tiercel cluster drain store-2 --cancel`,
	}, d.run)
	d.watch.AddTo(cmd.Flags())
	cmd.Flags().BoolVar(&d.dryRun, "dry-run", false, "only show what would move, and what blocks the drain")
	cmd.Flags().BoolVar(&d.cancel, "cancel", false, "cancel the drain, so that the worker accepts new data")
	cmd.Flags().BoolVar(&d.yes, "yes", false, "drain even if too few hosts remain for all copies or for failover")
	cmd.Flags().BoolVar(&d.host, "host", false, "the name is that of a host, even if a worker has it, too")
	return cmd
}

func (d *drain) run(c *cli.Call) error {
	if err := d.watch.Check(); err != nil {
		return err
	}
	if (d.dryRun && d.cancel) || ((d.dryRun || d.cancel) && d.watch.On) {
		return cli.Usagef("only one of --dry-run, --cancel and --watch can be given")
	}
	name := c.Args[0]
	if d.host {
		return d.ofHost(c, name)
	}
	answer, err := d.ofWorker(c, name)
	owner, _, isDisk := strings.Cut(name, ":")
	// The name is tried as a worker first, and then as a host. The workers of a host share its name by default, which
	// makes it invalid for a single worker. If there is no such host either, the first error is reported.
	if code := model.CodeOf(err); !isDisk && (code == model.CodeNotFound || code == model.CodeInvalidArgument) {
		if hostErr := d.ofHost(c, name); model.CodeOf(hostErr) != model.CodeNotFound {
			return hostErr
		}
	}
	switch {
	case err != nil:
		return err
	case !d.cancel:
		return jobview.Started(c, &d.watch, answer, nil)
	case c.JSON && c.Raw != nil:
		return c.ShowRaw(nil, nil)
	}
	// A drain was cancelled. For JSON, this is reached only if the response had no body, so a result is built here.
	drained, _ := c.Conn.Worker(c.Context(), owner) // only for its id
	result := map[string]any{"worker_id": cmp.Or(drained.WorkerID, messages.NodeOf(owner)), "draining": false}
	return c.Result(result, nil, "%s accepts new data again\n", name)
}

// checksFirst reports whether a dry run precedes the drain, and stops it if too few hosts would remain. That applies
// only on a terminal: a script gets the warnings, and the drain starts.
func (d *drain) checksFirst(c *cli.Call) bool { return !d.dryRun && !d.yes && cli.IsTerminal(c.Stderr) }

// ofWorker sends the request for a worker, or for one of its disks.
func (d *drain) ofWorker(c *cli.Call, name string) (tiercel.Started, error) {
	if d.cancel {
		job, err := c.Conn.CancelDrain(c.KeepRaw(), name)
		return tiercel.Started{Job: job}, err
	}
	if d.checksFirst(c) {
		trial, err := c.Conn.Drain(c.Context(), name, true)
		if err != nil {
			return trial, err
		}
		if err = checkRemainingHosts(name, trial.Plan); err != nil {
			return trial, err
		}
	}
	return c.Conn.Drain(c.KeepRaw(), name, d.dryRun)
}

// ofHost sends the request for a host, and shows the result.
func (d *drain) ofHost(c *cli.Call, name string) error {
	switch {
	case d.cancel:
		_, err := c.Conn.CancelHostDrain(c.KeepRaw(), name)
		return c.ShowRaw(err, func() { fmt.Fprintf(c, "the workers of %s accept new data again\n", name) })
	case d.dryRun:
		plan, err := c.Conn.PlanHostDrain(c.KeepRaw(), name)
		return jobview.Started(c, &d.watch, tiercel.Started{Plan: &plan}, err)
	case d.checksFirst(c):
		plan, err := c.Conn.PlanHostDrain(c.Context(), name)
		if err != nil {
			return err
		}
		if err = checkRemainingHosts(name, &plan); err != nil {
			return err
		}
	}
	started, err := c.Conn.DrainHost(c.KeepRaw(), name)
	if err != nil || (c.JSON && !d.watch.On) {
		return c.ShowRaw(err, nil)
	}
	if !c.JSON {
		cli.PrintWarnings(c, started.Warnings)
	}
	// The host has one job for each worker. With --watch they are followed in turn, also after one has failed.
	for i := 0; i < len(started.Jobs) && c.Context().Err() == nil; i++ {
		err = errors.Join(err, jobview.Started(c, &d.watch, tiercel.Started{Job: &started.Jobs[i]}, nil))
	}
	if err != nil {
		return err
	}
	return c.Context().Err()
}

// checkRemainingHosts returns an error if a dry run warns of a shortage that the drain would cause.
func checkRemainingHosts(name string, plan *api.Plan) error {
	if plan == nil || len(plan.Warnings) == 0 {
		return nil
	}
	return model.Errorf(model.CodeConflict, "drain "+name, `not started, because too few hosts would remain:
  - %s
Add a node on another host first ('tiercel server --join ADDRESS'), or accept this with --yes.
With --yes, the data keeps at most one copy on each remaining host. The drain cannot finish while
fewer hosts remain than the min_copies of a tier ('tiercel storage tier show').`,
		strings.Join(plan.Warnings, "\n  - "))
}
