package manage

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

const maintenancePoll = 250 * time.Millisecond

func maintenanceCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "maintenance",
		Short: "Stop a host for a while, without repair of its data",
		Long: `Use it for a reboot, an upgrade or a hardware change. The master and the open volumes move
away from the host. While it is down, only volumes that are down to their last copy are
repaired. 'tiercel workers' lists the hosts.`,
		Example: `  tiercel cluster maintenance start store-2 --for 30m
  tiercel cluster maintenance ls
  tiercel cluster maintenance end store-2`,
	}, listMaintenance, startMaintenanceCommand(), endMaintenanceCommand(), listMaintenanceCommand())
}

func startMaintenanceCommand() *cli.Command {
	var (
		request api.MaintenanceRequest
		period  string
		wait    time.Duration
	)
	cmd := cli.Client(&cli.Command{
		Use:   "start HOST",
		Short: "Prepare a host for a stop, and say whether that is safe",
		Long: `Starts the maintenance, and waits until the master and the open volumes have moved away.
It starts nothing if a stop would cost the quorum, block writes, or make files of tier 1 or
2 unreadable. Other hosts in maintenance count as down. Tier 3 files on the host are
unreadable while it is down. Run the command again to extend the time.

Exit status: 0 if the host is safe to stop, or with --force; otherwise 1. With --dry-run it
is 0 if the maintenance could start.`,
		Example: "  tiercel cluster maintenance start store-2 --for 30m\n" +
			"  tiercel cluster maintenance start store-2 --dry-run",
	}, func(c *cli.Call) error {
		span, ok := cli.ParseSpan(period)
		if !ok || span < time.Second || span > model.MaxMaintenance {
			return cli.Usagef("--for must be a duration from 1s to %dd, such as 30m", model.MaxMaintenance/cli.Day)
		}
		request.DurationSeconds = int64(span / time.Second)
		return startMaintenance(c, request, wait)
	})
	cmd.Flags().StringVar(&period, "for", "30m", "`DURATION` after which the maintenance ends by itself")
	cmd.Flags().DurationVar(&wait, "wait", time.Minute, "how long to wait until the host is safe to stop")
	cmd.Flags().BoolVar(&request.DryRun, "dry-run", false, "only show what a stop would mean")
	cmd.Flags().BoolVar(&request.Force, "force", false, "start even if the host is not safe to stop")
	return cmd
}

func startMaintenance(c *cli.Call, request api.MaintenanceRequest, wait time.Duration) error {
	m, err := c.Conn.StartMaintenance(c.Context(), c.Args[0], request)
	if refusal, ok := errors.AsType[*model.Error](err); ok && refusal.Code == model.CodeConflict {
		refusal.Message += "; --force starts it anyway"
	}
	// A start that was forced despite blockers does not wait for the host to become safe. A blocker is a reason why a
	// stop would do harm; pending work, such as moving the master away, ends by itself.
	if err == nil && !request.DryRun && (len(m.Blockers) == 0 || !request.Force) {
		m, err = awaitSafe(c, m, wait)
	}
	err = c.Show(m, err, func() {
		switch {
		// Until is nil after a dry run, unless the host is in maintenance already.
		case m.Until != nil:
			fmt.Fprintf(c, "%s is in maintenance until %s: %s\n", m.Host, until(m), verdict(m))
		case len(m.Blockers) == 0:
			fmt.Fprintf(c, "the maintenance of %s can start\n", m.Host)
		default:
			fmt.Fprintf(c, "%s is %s\n", m.Host, verdict(m))
		}
		printFindings(c, "  ", m)
	})
	if err != nil || m.SafeToStop || request.Force || (request.DryRun && len(m.Blockers) == 0) {
		return err
	}
	return cli.Reported(model.CodeConflict, "%s is not safe to stop", m.Host)
}

// awaitSafe returns the state of a host when it is safe to stop, or after wait. It also waits for blockers, because a
// new master reports some until it has heard from the workers.
func awaitSafe(c *cli.Call, m api.Maintenance, wait time.Duration) (api.Maintenance, error) {
	for deadline := time.Now().Add(wait); !m.SafeToStop && time.Now().Before(deadline); {
		if err := cli.Sleep(c.Context(), maintenancePoll); err != nil {
			return m, err
		}
		list, err := c.Conn.Maintenance(c.Context())
		// This is expected while the leadership moves away from the host.
		if model.CodeOf(err) == model.CodeNoMaster {
			continue
		} else if err != nil {
			return m, err
		}
		i := slices.IndexFunc(list.Hosts, func(h api.Maintenance) bool { return h.Host == m.Host })
		if i < 0 {
			return m, model.Errorf(model.CodeConflict, "maintenance", "it ended before %s was safe to stop", m.Host)
		}
		m = list.Hosts[i]
	}
	return m, nil
}

func until(m api.Maintenance) string { return m.Until.Time().UTC().Format(time.RFC3339) }

func verdict(m api.Maintenance) string {
	switch {
	case m.SafeToStop:
		return "safe to stop"
	case len(m.Blockers) == 0:
		return "not safe to stop yet"
	}
	return "not safe to stop"
}

func printFindings(out io.Writer, prefix string, m api.Maintenance) {
	each := func(kind string, texts []string) {
		for _, text := range texts {
			fmt.Fprintf(out, "%s%s: %s\n", prefix, kind, text)
		}
	}
	each("blocker", m.Blockers)
	each("pending", m.Pending)
	each("warning", m.Warnings)
}

func endMaintenanceCommand() *cli.Command {
	var wait time.Duration
	cmd := cli.Client(&cli.Command{
		Use:   "end HOST",
		Short: "Return a host to service",
		Long: `The host takes new data again. Workers that are still down are treated as failed, and their
data is copied elsewhere. The command first waits briefly for workers that are starting.`,
		Example: "  tiercel cluster maintenance end store-2",
	}, func(c *cli.Call) error {
		awaitWorkers(c, wait)
		m, err := c.Conn.EndMaintenance(c.KeepRaw(), c.Args[0])
		return c.ShowRaw(err, func() {
			fmt.Fprintf(c, "%s is out of maintenance, with %d of %s up\n", m.Host, m.WorkersUp,
				cli.Count(m.Workers, "worker"))
			if m.WorkersUp < m.Workers {
				cli.PrintWarnings(c, []string{"the data of workers that stay down is copied elsewhere"})
			}
		})
	})
	cmd.Flags().DurationVar(&wait, "wait", 5*time.Second, "how long to wait for workers that are still down")
	return cmd
}

// awaitWorkers returns when all workers of the host are up, or after wait. The next request reports any error.
func awaitWorkers(c *cli.Call, wait time.Duration) {
	down := func(m api.Maintenance) bool { return m.Host == c.Args[0] && m.WorkersUp < m.Workers }
	for deadline := time.Now().Add(wait); time.Now().Before(deadline); {
		list, err := c.Conn.Maintenance(c.Context())
		if err != nil || !slices.ContainsFunc(list.Hosts, down) || cli.Sleep(c.Context(), maintenancePoll) != nil {
			return
		}
	}
}

func listMaintenanceCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:     "ls",
		Short:   "List the hosts in maintenance",
		Long:    "Shows when each maintenance ends, how many workers are up, and whether a stop is safe now.",
		Example: "  tiercel cluster maintenance ls",
	}, listMaintenance)
}

func listMaintenance(c *cli.Call) error {
	list, err := c.Conn.Maintenance(c.KeepRaw())
	return c.ShowRaw(err, func() {
		if len(list.Hosts) == 0 {
			fmt.Fprintln(c, "no host is in maintenance")
		}
		for row, m := range cli.Table(c, "HOST\tUNTIL\tWORKERS UP\tSTATE", list.Hosts) {
			state := verdict(m)
			if m.WorkersUp == 0 {
				state = "down"
			}
			row(m.Host, until(m), fmt.Sprintf("%d of %d", m.WorkersUp, m.Workers), state)
		}
		for _, m := range list.Hosts {
			printFindings(c, m.Host+": ", m)
		}
	})
}
