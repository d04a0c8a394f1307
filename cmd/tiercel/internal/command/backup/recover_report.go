package backup

import (
	"fmt"
	"strings"
	"time"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/data/recovery"
)

// shownWorkers bounds the workers listed; JSON has all.
const shownWorkers = 8

// reportRecovery prints the findings of a recovery or its preview. If that has succeeded (well), it also prints the
// operator's next steps. The report of --worker has Generation 0, because it rebuilds no catalog.
func reportRecovery(c *cli.Call, r *recovery.Report, well bool) error {
	if c.JSON {
		return c.PrintJSON(r)
	}
	row := cli.RowPrinter(c, 11)
	row("cluster", "%s", r.ClusterID)
	if r.Generation != 0 {
		reportCatalog(r, row)
	}
	for _, d := range r.Dirs {
		what := "a worker that holds no log"
		if d.Voter {
			what = "the only voter of the new log"
		}
		row("directory", "%s: node %s with %s, %s", d.Name, d.Node, cli.Count(d.Volumes, "volume"), what)
		if d.Aside != "" {
			row("", "its old log is in %s", d.Aside)
		}
	}
	for _, note := range r.Notes {
		row("note", "%s", note)
	}
	switch {
	case !well:
	case r.Done:
		// Only the first step has the label. Further lines of a step are indented past the label and the number.
		name := "done, next"
		for i, step := range recoverSteps(r) {
			row(name, "%d. %s", i+1, strings.ReplaceAll(step, "\n", "\n"+strings.Repeat(" ", 15)))
			name = ""
		}
	case r.Generation == 0:
		row("next", "nothing was changed; repeat with --yes when this node is stopped, and its cluster runs "+
			"without it, or was recovered or restored elsewhere")
	default:
		row("next", "nothing was changed; repeat with --yes when every node of the cluster is stopped")
	}
	return nil
}

func reportCatalog(r *recovery.Report, row func(name, format string, args ...any)) {
	source := "checkpoint"
	if r.Backup {
		source = "backup"
	}
	row("catalog", "%s at log index %d, with the journal up to %d", source, r.Checkpoint, r.JournalTo)
	if !r.LastWritten.IsZero() {
		row("last change", "%s, by the clock of the node that took it", r.LastWritten.UTC().Format(time.RFC3339))
	}
	row("generation", "%d", r.Generation)
	row("files", "%s", countedFiles(r.Files, r.Tenants, r.Bytes, r.OwnFiles))
	if r.Elsewhere > 0 {
		row("elsewhere", "%s of which a part is in none of these directories, such as %s",
			cli.Count(r.Elsewhere, "file"), r.Missing[0])
	}
	if len(r.Absent) > 0 {
		row("absent", "%s of the catalog in none of these directories: %s", cli.Count(len(r.Absent), "worker"),
			absent(r))
		if !r.Backup {
			row("", "name their directories, too, if they still exist: with the logs of a majority of the voters "+
				"there is nothing to recover,")
			row("", "and the changes after the end of the journal would be kept")
		}
	}
	row("newer", "content goes to /lost+found/%d/ when its workers have joined", r.Generation)
}

// countedFiles formats the file counts of a data directory. own counts the checkpoints and the journal.
func countedFiles(files int64, tenants int, bytes, own int64) string {
	return fmt.Sprintf("%d of %s with %s; and %d of Tiercel itself", files, cli.Count(tenants, "tenant"),
		cli.Bytes(bytes), own)
}

func absent(r *recovery.Report) string {
	shown := cli.Strings(r.Absent[:min(shownWorkers, len(r.Absent))])
	if more := len(r.Absent) - len(shown); more > 0 {
		shown = append(shown, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(shown, ", ")
}

// dirNames formats the names of directories whose order does not matter.
func dirNames(dirs []recovery.DirReport) string {
	all := make([]string, 0, len(dirs))
	for _, d := range dirs {
		all = append(all, d.Name)
	}
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return cli.List(all, "and") + " (in any order)"
}

// neverAgain is the last step wherever workers of the catalog may be gone.
const neverAgain = "a worker of the catalog that never comes back: 'tiercel workers rm WORKER'. " +
	"Until it returns, files that only it\n" +
	"holds answer 503; with --force they are lost. New, empty nodes may join at any time"

// recoverSteps returns the instructions for starting the nodes after a recovery. The first of r.Dirs has the new log,
// and the others are workers. r.Absent has the workers of the catalog whose directories were not named.
func recoverSteps(r *recovery.Report) []string {
	if r.Generation == 0 {
		return workerSteps(r)
	}
	var steps []string
	if r.NeedsSealingFile {
		steps = append(steps, "copy sealing.keys from an old node's data directory into "+r.Dirs[0].Name+".\n"+
			"Without it the node cannot decrypt S3 keys")
	}
	steps = append(steps, fmt.Sprintf("start %s first; it votes alone until the others are there", r.Dirs[0].Name))
	if r.NewCA {
		steps = append(steps, "give clients and linked clusters its new tls/ca.crt, and run on it:\n"+
			"tiercel access join-token create --rejoin\n"+
			"All other nodes need that --join-token. Do not give it to nodes that you had removed")
	}
	if others := r.Dirs[1:]; len(others) > 0 {
		steps = append(steps,
			fmt.Sprintf("when it is ready, start %s with --join HOST:PORT, the rpc address of the first",
				dirNames(others)))
	}
	if len(r.DisksOnly) > 0 {
		steps = append(steps, "start each node that lost its data directory with an empty one, its disks and --join")
	}
	if len(r.Absent) > 0 {
		steps = append(steps,
			"start the workers that were not named here with --join HOST:PORT, the rpc address of the first.\n"+
				"On a former voter, run this first, or it exits when it joins:\n"+oldVoter,
			neverAgain)
	}
	return steps
}

// workerSteps returns the instructions for nodes that join a running or already recovered cluster.
func workerSteps(r *recovery.Report) []string {
	return []string{
		"make sure that the cluster runs; after a recovery or restore, that means its first node",
		fmt.Sprintf("start %s with --join HOST:PORT, the rpc address of a node there.\n"+
			"If a --secure cluster was rebuilt from a backup, add the --join-token of\n"+
			"'tiercel access join-token create --rejoin'", dirNames(r.Dirs)),
	}
}

// oldVoter is the command that turns a former voter into a worker of the recovered cluster.
const oldVoter = "tiercel recover --worker --discard-log --data-dir ITS-DIR --yes"
