package backup

import (
	"fmt"
	"runtime"
	"strings"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/fsck"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/internal/data/recovery"
)

func fsckCommand() *cli.Command {
	var dir string
	var quick bool
	var disks []string
	cmd := cli.Local(&cli.Command{
		Use:   "fsck --data-dir DIR",
		Short: "Check a data directory while its node is stopped",
		Long: `Checks a node's data directory and changes nothing in it: snapshots, log, catalog,
volumes, and the checksum of every file's content. The node must be stopped.
Its disks are checked, too, at the paths that it used and those of --disk.

A lost log is reported first, with what to do. A worker without a vote has no catalog.
Its volumes are checked record by record, because only the voters know which files they
belong to.

Exit status: 0 no problems, 1 problems were found or the check failed. Orphaned bytes
are normal: deletes and replacements leave them behind. A replica that was still catching
up is normal, too, if the catalog lists other nodes that have the rest.`,
		Example: `  tiercel inspect fsck --data-dir /srv/tiercel
  tiercel inspect fsck --data-dir /srv/tiercel --quick --output json`,
	}, func(c *cli.Call) error {
		var watch fsck.Watch = transfer.Silent{}
		stop := func() {}
		if !quick {
			watch, stop = c.WatchProgress("checking")
		}
		step := c.SlowSteps()
		report, err := fsck.Check(c.Context(), dir, fsck.Options{
			Jobs: c.Jobs, Quick: quick, Watch: watch, Step: step, Disks: disks, OpenDisk: recovery.OpenLive,
		})
		// Both write to standard error, and must end before the report is printed.
		step("")
		stop()
		if err = c.Show(report, err, func() { printFsck(c, report) }); err == nil && !report.Clean() {
			return cli.ErrReported
		}
		return err
	})
	flags := cmd.Flags()
	flags.StringVar(&dir, "data-dir", "./tiercel-data", "`DIR` of the node")
	addConfigFlag(cmd)
	flags.StringArrayVar(&disks, "disk", nil, "`PATH` of a disk that has moved; may be given several times")
	flags.BoolVar(&quick, "quick", false, "do not read the content of files")
	flags.IntP("jobs", "j", 2*runtime.GOMAXPROCS(0), "files to check in parallel, `N` from 1 to 1024")
	flags.BoolP("quiet", "q", false, "print only problems, without progress")
	return cmd
}

func printFsck(c *cli.Call, r *fsck.Report) {
	for _, p := range r.Problems {
		fmt.Fprintln(c, p)
	}
	if more := r.ProblemsCounted - int64(len(r.Problems)); more > 0 {
		fmt.Fprintf(c, "and %d more problems\n", more)
	}
	if !c.Quiet {
		fsckTable(c, r)
	}
}

func fsckCatalog(r *fsck.Report) string {
	switch {
	// A former voter still has snapshots, but no longer follows the log.
	case !r.HoldsLog && r.Snapshot != 0:
		return "outdated: this node no longer votes; only the voters have the list of files"
	case !r.HoldsLog:
		return "none: a worker that holds no log; only the voters have the list of files"
	case !withCatalog(r):
		return "none that can be read"
	case r.LogLast < r.LogFirst || r.LogLast == 0:
		return fmt.Sprintf("snapshot at %d, no later log entries, checked at %d", r.Snapshot, r.Applied)
	}
	return fmt.Sprintf("snapshot at %d, log %d to %d, checked at %d", r.Snapshot, r.LogFirst, r.LogLast, r.Applied)
}

// withCatalog reports whether the check could load a catalog. Snapshot alone does not tell: it is also 0 for the empty
// catalog of a node that stopped before its first snapshot. Incomplete is set if no snapshot was intact.
func withCatalog(r *fsck.Report) bool { return r.HoldsLog && (r.Incomplete == "" || r.Snapshot != 0) }

func fsckFiles(r *fsck.Report) string {
	switch {
	case !withCatalog(r) && r.Quick:
		return "not checked individually; the records of the volumes were not read (--quick)"
	case !withCatalog(r):
		return "not checked individually; every record of the volumes was read"
	}
	read := "all of it read"
	if r.Quick {
		read = "not read (--quick)"
	} else if r.CheckedBytes < r.FileBytes+r.OwnBytes {
		read = cli.Bytes(r.CheckedBytes) + " of it read"
	}
	return countedFiles(r.Files, r.Tenants, r.FileBytes, r.OwnFiles) + "; " + read
}

func fsckTable(c *cli.Call, r *fsck.Report) {
	row := cli.RowPrinter(c, 9)
	row("node", "%s of cluster %s", r.NodeID, r.ClusterID)
	if r.Incomplete == fsck.Interrupted {
		row("result", "incomplete: %s; problems so far: %d", r.Incomplete, r.ProblemsCounted)
		return
	}
	row("catalog", "%s", fsckCatalog(r))
	if len(r.Disks) > 0 {
		row("disks", "%s", strings.Join(r.Disks, ", "))
	}
	orphaned := ""
	if withCatalog(r) {
		orphaned = cli.Bytes(r.OrphanedBytes) + " of it orphaned, "
	}
	row("volumes", "%d with %s, %s%s behind the last record", r.Volumes, cli.Bytes(r.VolumeBytes), orphaned,
		cli.Bytes(r.TailBytes))
	if r.BehindVolumes > 0 {
		row("behind", "%s still to be copied to %s; start the node to let it catch up",
			cli.Bytes(r.BehindBytes), cli.Count(int64(r.BehindVolumes), "volume"))
	}
	if r.UnknownVolumes > 0 {
		row("unknown", "no file for %s that the recovered catalog has as empty and open; "+
			"if files were written there after its end, this node lacks them",
			cli.Count(int64(r.UnknownVolumes), "volume"))
	}
	row("files", "%s", fsckFiles(r))
	if r.ElsewhereFiles+r.OwnElsewhere > 0 {
		row("elsewhere", "%s, and %d of Tiercel itself, have content on other nodes only",
			cli.Count(r.ElsewhereFiles, "file"), r.OwnElsewhere)
	}
	switch {
	case r.Incomplete != "" && r.ProblemsCounted == 0:
		row("result", "incomplete: %s", r.Incomplete)
	case r.ProblemsCounted > 0:
		row("result", "%d problems: %s", r.ProblemsCounted, r.Counts())
	default:
		row("result", "clean")
	}
}
