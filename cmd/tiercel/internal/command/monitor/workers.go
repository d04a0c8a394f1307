package monitor

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sort"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// worker formats an entry of /cluster/workers.
type worker struct {
	api.Worker
	alive *bool // whether it answers; nil: it was not asked
}

// workersOf returns the workers, sorted by host and name.
func workersOf(list []api.Worker) []worker {
	out := make([]worker, len(list))
	for i := range list {
		out[i].Worker = list[i]
	}
	sort.SliceStable(out, func(i, j int) bool {
		return cmp.Or(cmp.Compare(out[i].Host, out[j].Host), cmp.Compare(out[i].Name, out[j].Name)) < 0
	})
	return out
}

func workersCommand() *cli.Command {
	var all bool
	cmd := cli.Client(&cli.Command{
		Use:   "workers",
		Short: "List the data workers of the cluster",
		Long: `Lists every worker of the cluster with its state, its role in the log (master, voter,
learner or none), its disks, and how far its copies are behind. The first column has the
worker names that other commands take. After five seconds of silence, the state also shows
for how long there was no heartbeat. After 3, 5 and 10 missed heartbeats a worker is
degraded, unreachable and decommissioned. Its copies are rebuilt elsewhere, and it may
rejoin at any time. "unplanned" marks a worker that went down without a drain or
maintenance. While there is no master each node is asked whether it answers.
Removed workers are shown only with --all or --output json.`,
		Example: "  tiercel workers\n  tiercel workers show store-2\n" +
			"  tiercel workers --output json | jq '.workers[].state'",
	}, func(c *cli.Call) error {
		list, err := c.Conn.Workers(c.KeepRaw())
		return c.ShowRaw(err, func() {
			shown := workersOf(list.Workers)
			if !all {
				shown = slices.DeleteFunc(shown, func(w worker) bool { return w.State == "left" })
			}
			// Unchecked means that there is no master, so the states in the list may be stale.
			if list.Unchecked {
				probeNodes(c.Context(), c.Conn, shown)
			}
			if t := problemOfWorkers(shown, list.Unchecked); t.what != "" {
				t.print(c)
				fmt.Fprintln(c)
			}
			printWorkers(c, shown)
			if left := len(list.Workers) - len(shown); left > 0 {
				fmt.Fprintf(c,
					"%s removed from the cluster; --all includes removed workers\n", cli.Count(left, "worker"))
			}
		})
	})
	cmd.Flags().BoolVar(&all, "all", false, "include removed workers")
	cmd.AddCommand(showWorkerCommand(), removeWorkerCommand(), releaseBrakeCommand())
	return cmd
}

func printWorkers(out io.Writer, workers []worker) {
	const header = "WORKER\tSTATE\tROLE\tDISK\tFREE\tTOTAL\tVOLUMES\tLOAD\tLAG\tHOST\tADDRESS\tID"
	for row, w := range cli.Table(out, header, workers) {
		state := w.condition(time.Now())
		if w.Draining {
			state += ", draining"
		}
		if w.MaintenanceUntil != nil {
			state += ", in maintenance"
		}
		if w.DiskError != nil {
			state += ", disk failing"
		}
		row(cmp.Or(w.Name, w.WorkerID), state, w.Role, w.DiskType, size(w.FreeBytes), size(w.TotalBytes), w.Volumes,
			load(w.IOLoad), w.lag(), w.Host, w.Address, w.WorkerID)
		for _, d := range w.listedDisks() {
			row("  "+d.Path, d.condition(), "", d.DiskType, size(d.FreeBytes), size(d.TotalBytes), d.Volumes,
				load(d.IOLoad), "", "", "", d.DiskID)
		}
	}
}

// listedDisks returns the worker's disks, or nil if its data directory is the only one. That disk has the worker's id.
func (w *worker) listedDisks() []disk {
	if len(w.Disks) == 1 && w.Disks[0].DiskID == w.WorkerID {
		return nil
	}
	return disksOf(*w)
}

// condition returns the state of a worker, for how long it has been silent, and whether an operator planned that.
func (w *worker) condition(now time.Time) string {
	state := w.State
	switch {
	case w.alive != nil && *w.alive:
		return "answers"
	case w.alive != nil:
		return "does not answer"
	case w.State == "left":
		return "left (removed by an operator)"
	case w.recovering():
		return state + ", recovering"
	// Sizes come with heartbeats, so this master has had none from the worker yet.
	case w.State == "healthy" && w.TotalBytes == nil && w.SilentSince == nil:
		return "healthy, has not reported yet"
	case w.down() && !w.Draining && w.MaintenanceUntil == nil:
		state += " (unplanned)"
	}
	if since := w.SilentSince.Time(); !since.IsZero() {
		silence := max(0, now.Sub(since)).Round(time.Second)
		if silence < 2*time.Minute {
			return fmt.Sprintf("%s, no heartbeat for %.0f s", state, silence.Seconds())
		}
		return fmt.Sprintf("%s, no heartbeat for %v", state, silence)
	}
	if w.MissedHeartbeats > 0 {
		state += fmt.Sprintf(" (%d missed)", w.MissedHeartbeats)
	}
	return state
}

// recovering reports whether the worker sends heartbeats again, but not yet enough of them to be healthy.
func (w *worker) recovering() bool {
	return w.State != "healthy" && w.MissedHeartbeats == 0 && w.LastHeartbeatAt != nil
}

// down reports whether the worker has missed five heartbeats or more.
func (w *worker) down() bool { return w.State == "unreachable" || w.State == "decommissioned" }

// problemOfWorkers names the workers that are down, and the remedy.
func problemOfWorkers(workers []worker, unchecked bool) problem {
	var down []string
	for _, w := range workers {
		switch {
		case w.alive != nil && !*w.alive:
			down = append(down, w.place())
		// The worker was not probed, so the master's view counts. A worker that sends heartbeats again, or that an
		// operator has put in maintenance, need not be started.
		case w.alive == nil && (w.down() || w.SilentSince != nil) && !w.recovering() && w.MaintenanceUntil == nil:
			place := w.place()
			if since := w.SilentSince.Time(); !since.IsZero() {
				place += ", since " + since.UTC().Format(time.RFC3339)
			}
			down = append(down, place)
		}
	}
	t := problem{}
	if len(down) > 0 {
		are := "is"
		if len(down) > 1 {
			are = "are"
		}
		t.what = fmt.Sprintf("%d of %s %s down: %s", len(down), cli.Count(len(workers), "worker"), are,
			strings.Join(down, "; "))
		t.remedy = "start the workers that are down; " +
			"'tiercel workers rm WORKER' removes one that is permanently lost"
	}
	if unchecked {
		t.what = strings.TrimSuffix("there is no master; "+t.what, "; ")
		t.remedy = "start the workers that are down; 'tiercel status' says how many are needed"
	}
	return t
}

// probeNodes probes each node directly, for use when there is no master. A worker without a known HTTP address keeps
// its state from the catalog.
func probeNodes(ctx context.Context, conn *tiercel.Client, workers []worker) {
	var all errgroup.Group
	all.SetLimit(32)
	for i := range workers {
		if w := &workers[i]; w.HTTPAddress != nil && w.State != "left" {
			all.Go(func() error {
				w.alive = new(conn.Alive(ctx, *w.HTTPAddress))
				return nil
			})
		}
	}
	_ = all.Wait() // no probe returns an error
}

// lag is how far a worker's follower copies are behind.
func (w *worker) lag() string {
	switch {
	case w.LagBytes == nil:
		return "unknown"
	case *w.LagBytes == 0:
		return "none"
	case w.LagMs == nil:
		return size(w.LagBytes)
	}
	return fmt.Sprintf("%s, %.1f s", size(w.LagBytes), float64(*w.LagMs)/1000)
}

func showWorkerCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "show WORKER",
		Short: "Show one worker with its volumes and recent changes of state",
		Long: `Shows one worker, the volumes of which it has a copy, and when and why its state changed.
'tiercel workers' lists the names.`,
		Example: "  tiercel workers show store-2",
	}, func(c *cli.Call) error {
		one, err := c.Conn.Worker(c.KeepRaw(), c.Args[0])
		return c.ShowRaw(err, func() { (&worker{Worker: one}).print(c) })
	})
}

func (w *worker) print(out io.Writer) {
	printWorkers(out, []worker{*w})
	if w.DiskError != nil {
		fmt.Fprintln(out, "\nThe disk rejects new data:", *w.DiskError)
	}
	printCauses(out, w.listedDisks())
	paths := map[string]string{}
	for _, d := range w.Disks {
		paths[d.DiskID] = d.Path
	}
	for row, v := range cli.Table(out, "\nVOLUME\tTIER\tSTATE\tCOPY\tSIZE\tDISK", w.VolumeList) {
		kind := "follower"
		if v.Primary {
			kind = "primary"
		}
		if !v.Verified {
			kind += ", incomplete"
		}
		row(v.VolumeID, v.Tier, v.State, kind, cli.Bytes(v.TotalBytes), cmp.Or(paths[v.DiskID], v.DiskID))
	}
	for row, c := range cli.Table(out, "\nAT\tFROM\tTO\tCAUSE", w.Transitions) {
		row(c.At, c.From, c.To, c.Cause)
	}
}

func removeWorkerCommand() *cli.Command {
	var force, riskQuorum, yes bool
	cmd := cli.Client(&cli.Command{
		Use:   "rm WORKER",
		Short: "Permanently remove a worker from the cluster",
		Long: `Permanently removes a worker from the cluster: its id is rejected from then on, and its
process stops when it learns of the removal. Empty it first with 'tiercel cluster drain'. The
command is refused while the worker holds the only verified copy of any live data. --force
removes it anyway and reports how much is lost. Shortages that the removal causes are
printed as warnings. On a terminal, a healthy worker that was not drained needs --yes.

A voter is removed only if a majority of the voters remains that run, have caught up and are
not in maintenance. --risk-quorum skips that check, and can leave the cluster without a master.

A drain does not move the worker's audit log. Unless a collector has the records, copy
audit/ from its data directory before you erase the disk.`,
		Example: "  tiercel workers rm store-2",
	}, func(c *cli.Call) error {
		w, _ := c.Conn.Worker(c.Context(), c.Args[0]) // the removal reports any error
		// Only a person at a terminal must confirm. Scripts need no --yes.
		if w.State == "healthy" && !w.Draining && !yes && !force && cli.IsTerminal(c.Stderr) {
			return model.Errorf(model.CodeConflict, "", "%s counts as healthy and was not drained, and a removal "+
				"cannot be undone; run 'tiercel cluster drain %[1]s' first, or confirm with --yes", c.Args[0])
		}
		id := cmp.Or(w.WorkerID, c.Args[0])
		already := w.State == "left"
		// The warnings before and after are compared, to show only the shortages that the removal causes.
		before := warningsNow(c.Context(), c.Conn)
		remove := c.Conn.RemoveWorker
		if riskQuorum {
			remove = c.Conn.RemoveNeededVoter
		}
		// unstored gets the server's warning if some nodes have not yet stored the removal on disk, so that a takeover
		// or a recovery there could undo it. lost has the refusal that --force has overridden.
		var unstored []string
		ctx := tiercel.KeepWarnings(c.Context(), &unstored)
		lost, err := removeOrForce(c, id, force, func(force bool) error { return remove(ctx, id, force) })
		if err != nil {
			return err
		}
		brought := warningsNow(c.Context(), c.Conn)
		brought = slices.DeleteFunc(brought, func(w string) bool { return slices.Contains(before, w) })
		brought = append(append(lost, unstored...), brought...)
		result := map[string]any{
			"worker_id": id, "removed": true, "already": already, "warnings": brought,
		}
		said := " was permanently removed from the cluster"
		if already {
			said = " was already removed from the cluster"
		}
		return c.Show(result, nil, func() {
			fmt.Fprintln(c, cmp.Or(w.Name, id)+said)
			cli.PrintWarnings(c, brought)
		})
	})
	cmd.Flags().BoolVar(&force, "force", false, "remove it even if that loses data")
	cmd.Flags().BoolVar(&riskQuorum, "risk-quorum", false, "remove it even if too few working voters remain")
	cmd.Flags().BoolVar(&yes, "yes", false, "remove it even if it is healthy and was not drained")
	return cmd
}

// warningsNow returns the warnings of the cluster's status, or nil on an error.
func warningsNow(ctx context.Context, conn *tiercel.Client) []string {
	s, err := conn.Status(ctx)
	if err != nil {
		return nil
	}
	var texts []string
	for _, w := range s.Warnings {
		texts = append(texts, w.Text)
	}
	return texts
}
