package monitor

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

// disk is a disk with its worker.
type disk struct {
	api.Disk
	of *worker
}

func disksOf(workers ...worker) (disks []disk) {
	for _, w := range workers {
		for _, d := range w.Disks {
			disks = append(disks, disk{d, &w})
		}
	}
	return disks
}

func (d disk) name() string { return cmp.Or(d.of.Name, d.of.WorkerID) + ":" + d.Path }

// condition returns the state of the disk. That comes from its worker, so it is replaced if the worker is down, and
// "healthy" is not trusted while the worker is silent or its role is unknown.
func (d disk) condition() string {
	switch {
	case d.of.down():
		return "offline"
	case d.State == api.DiskHealthy && (d.of.Role == "unknown" || d.of.SilentSince != nil):
		return "unknown"
	}
	return d.State
}

func disksCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "disks",
		Short: "List, add and remove the disks of the workers",
		Long: `Lists the disks of all hosts. A disk is healthy, slow, draining, failed (it returns errors
or hangs), missing (its worker does not find it) or offline (its worker is down).
OLDEST CHECK is the longest time for which one of its copies has not been scrubbed.
Other commands take a disk as WORKER:PATH, or by its id.

The copies of a failed or missing disk are rebuilt on other disks. To replace it, mount an
empty file system at its path; no command is needed.`,
		Example: "  tiercel disks\n  tiercel disks --output json | jq '.workers[].disks[]'",
	}, func(c *cli.Call) error {
		list, err := c.Conn.Workers(c.KeepRaw())
		return c.ShowRaw(err, func() { printDisks(c, disksOf(workersOf(list.Workers)...)) })
	}, addDiskCommand(), removeDiskCommand())
}

func printDisks(out io.Writer, disks []disk) {
	const header = "HOST\tDISK\tSTATE\tTYPE\tUSED\tFREE\tTOTAL\tVOLUMES\tLOAD\tOLDEST CHECK\tID"
	for row, d := range cli.Table(out, header, disks) {
		checked := "unknown"
		if age := d.OldestCheckSeconds; age != nil {
			checked = checkAge(*age)
		}
		row(d.of.Host, d.name(), d.condition(), d.DiskType, size(d.UsedBytes), size(d.FreeBytes), size(d.TotalBytes),
			d.Volumes, load(d.IOLoad), checked, d.DiskID)
	}
	printCauses(out, disks)
}

// printCauses prints why disks are failed or missing.
func printCauses(out io.Writer, disks []disk) {
	for _, d := range disks {
		if d.Cause != "" {
			fmt.Fprintf(out, "\n%s (%s): %s\n", d.name(), d.State, d.Cause)
		}
	}
}

func load(share *float64) string {
	if share == nil {
		return "unknown"
	}
	return fmt.Sprintf("%.0f %%", 100**share)
}

func checkAge(seconds int64) string {
	const day = 24 * 60 * 60
	if seconds >= 2*day {
		return cli.Count(seconds/day, "day")
	}
	return cli.Seconds(float64(seconds))
}

// diskCounts returns a text such as "12: 11 healthy, 1 failed".
func diskCounts(d *api.StatusDisks) string {
	var states []string
	count := func(n int, state string) {
		if n > 0 {
			states = append(states, fmt.Sprint(n, " ", state))
		}
	}
	count(d.Healthy, api.DiskHealthy)
	count(d.Slow, api.DiskSlow)
	count(d.Draining, api.DiskDraining)
	count(d.Failed, api.DiskFailed)
	count(d.Missing, api.DiskMissing)
	count(d.Offline, "offline")
	return strings.TrimSuffix(fmt.Sprintf("%d: %s", d.Total, strings.Join(states, ", ")), ": ")
}

// hostLines returns a line such as "store-1: 3 healthy, /mnt/d failed" for each host, troubled hosts first. disks is
// sorted by host.
func hostLines(disks []disk) []string {
	const maxHosts = 8
	var troubled, others []string
	for len(disks) > 0 {
		host := disks[0].of.Host
		healthy := 0
		faults := ""
		for ; len(disks) > 0 && disks[0].of.Host == host; disks = disks[1:] {
			if state := disks[0].condition(); state == api.DiskHealthy {
				healthy++
			} else {
				faults += ", " + disks[0].Path + " " + state
			}
		}
		if line := fmt.Sprintf("%s: %d healthy%s", host, healthy, faults); faults != "" {
			troubled = append(troubled, line)
		} else {
			others = append(others, line)
		}
	}
	lines := slices.Concat(troubled, others)
	if len(lines) > maxHosts {
		return append(lines[:maxHosts], "'tiercel disks' lists the other hosts")
	}
	return lines
}

func addDiskCommand() *cli.Command {
	var diskType, capacity string
	cmd := cli.Client(&cli.Command{
		Use:   "add WORKER DIR",
		Short: "Add a disk to a running worker",
		Long: `Makes a worker use DIR as a disk, now and after restarts. DIR is an absolute path on the
worker's host. It must be empty, and writable for the user of the server. The disk gets
new data immediately; 'tiercel cluster rebalance' also moves old data to it.`,
		Example: "  tiercel disks add store-2 /mnt/e\n  tiercel disks add store-2 /mnt/f --type hdd --capacity 4TiB",
	}, func(c *cli.Call) error {
		bytes, err := config.ParseBytes(cmp.Or(capacity, "0"))
		if err != nil {
			return cli.Usagef("--capacity: %w", err)
		}
		request := api.DiskRequest{Path: c.Args[1], DiskType: diskType, CapacityBytes: bytes}
		added, err := c.Conn.AddDisk(c.Context(), c.Args[0], request)
		return c.Result(added, err, "added %s:%s as disk %s\n", c.Args[0], c.Args[1], added.DiskID)
	})
	cmd.Flags().StringVar(&diskType, "type", "", "`TYPE` of the disk: nvme, ssd or hdd (default: detected)")
	cmd.Flags().StringVar(&capacity, "capacity", "", "`SIZE` that volumes may take (default: the whole file system)")
	cli.CompleteFlag(cmd, "type", "nvme", "ssd", "hdd")
	return cmd
}

func removeDiskCommand() *cli.Command {
	var force bool
	cmd := cli.Client(&cli.Command{
		Use:   "rm DISK",
		Short: "Permanently remove a disk from the cluster",
		Long: `Permanently removes a disk, which is given as WORKER:PATH or by its id. A disk that works and
has content is drained first, and the command waits for that. After an interruption the drain
continues; run the command again, or cancel it with 'tiercel cluster drain DISK --cancel'.

The command is refused while a disk that does not work holds the only verified copy of any live
data. --force removes it anyway, and reports how much is lost. --force also skips the drain of a
disk that works, unless that has the only verified copy.

The disk is not erased.
If the worker's settings name the disk, delete it there, too.`,
		Example: "  tiercel disks rm store-2:/mnt/e",
	}, func(c *cli.Call) error {
		remove := func(force bool) error { return c.Conn.RemoveDisk(c.Context(), c.Args[0], force) }
		warnings, err := removeOrForce(c, c.Args[0], force, remove)
		// The disk works and has content. Once it is drained, the removal needs no force.
		if model.ReasonOf(err) == model.ReasonNotDrained {
			if err = drainDisk(c, c.Args[0]); err == nil {
				err = remove(false)
			}
		}
		return c.Show(map[string]any{"disk": c.Args[0], "removed": true, "warnings": warnings}, err, func() {
			fmt.Fprintf(c, "disk %s was permanently removed from the cluster\n", c.Args[0])
			cli.PrintWarnings(c, warnings)
		})
	})
	cmd.Flags().BoolVar(&force, "force", false, "remove it even if that loses data")
	return cmd
}

// drainDisk starts or joins the drain of a disk, and waits for its end. It starts none that would cost copies.
func drainDisk(c *cli.Call, disk string) error {
	// The last argument is dryRun. The warnings of the plan name what the cluster could not provide without the disk.
	trial, err := c.Conn.Drain(c.Context(), disk, true)
	if err != nil {
		return err
	}
	if trial.Plan != nil && len(trial.Plan.Warnings) > 0 {
		return model.Errorf(model.CodeConflict, "", "%s must be drained first, but then %s; add a disk, or accept "+
			"that with 'tiercel cluster drain %[1]s --yes'", disk, strings.Join(trial.Plan.Warnings, "; "))
	}
	started, err := c.Conn.Drain(c.Context(), disk, false)
	if err != nil || started.Job == nil {
		return err
	}
	c.Notef("draining %s first; 'tiercel jobs' shows the progress of the job %s", disk, started.Job.JobID)
	var said []string
	for job := *started.Job; job.State != "done"; {
		if job.State != "running" && job.State != "paused" {
			return model.Errorf(model.CodeConflict, "", "the drain of %s is %s, so the disk stays", disk, job.State)
		}
		if len(job.Blockers) > 0 && !slices.Equal(job.Blockers, said) {
			said = job.Blockers
			c.Notef("the drain waits: %s", strings.Join(said, "; "))
		}
		select {
		case <-c.Context().Done():
			return c.Context().Err()
		case <-time.After(drainPollEvery):
		}
		if job, err = c.Conn.Job(c.Context(), job.JobID); err != nil {
			return err
		}
	}
	return nil
}

const drainPollEvery = 500 * time.Millisecond

// removeOrForce forces a removal only after it was refused. It returns the refusal as a warning, because that names the
// data that is lost. target is a worker's id or a disk.
func removeOrForce(c *cli.Call, target string, force bool, remove func(force bool) error) ([]string, error) {
	err := remove(false)
	// Only a conflict is a refusal. Success and all other errors are returned without a second try.
	if model.CodeOf(err) != model.CodeConflict {
		return []string{}, err
	}
	// A disk that only needs a drain still works, so no loss is previewed for it.
	if refusal, ok := errors.AsType[*model.Error](err); ok && model.ReasonOf(err) != model.ReasonNotDrained {
		refusal.Message += previewLoss(c, target)
	}
	if !force {
		return []string{}, err
	}
	return []string{"forced despite this error: " + tiercel.Message(err)}, remove(true)
}

// previewLoss returns a sentence about the files that cannot be read without a worker or a disk. It returns "" if there
// are none, or if they cannot be counted: the refusal still has the volumes and their bytes.
func previewLoss(c *cli.Call, target string) string {
	// "disk:" also serves for a worker. Its id names its data directory, and what-if counts the loss of that as the
	// loss of the whole node.
	answer, err := c.Conn.WhatIf(c.Context(), "disk:"+target)
	if err != nil || answer.UnreadableFiles == 0 {
		return ""
	}
	count := cli.Count(answer.UnreadableFiles, "file")
	if answer.Partial {
		count = "at least " + count
	}
	return fmt.Sprintf(". Without it, %s (%s) cannot be read; see 'tiercel inspect what-if --lose disk:%s'",
		count, cli.Bytes(answer.UnreadableBytes), target)
}
