package backup

import (
	"crypto/rand"
	"fmt"
	"os"
	"time"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/data/recovery"
	"tiercel/internal/platform"
	"tiercel/store/vfs"
)

const takeoverHelp = `Use this if the master is permanently lost and there are no other voters: in a cluster of
two nodes, or one bootstrapped with --failover=false. Run it on the data directory of the
standby (role learner in 'tiercel workers') while that node is stopped, then start the node
as before. It also works if a majority of the voters is permanently lost: then run it on the
voter with the most complete log, which 'tiercel recover' reports. The other voters lose
their membership. Files that only they hold are unreadable until their disks join again; the
command reports how many that are.

Do not take over from nodes that are only unreachable. Repair the network, or, if their
addresses have changed, restart this node with their current addresses in --join.

Without --yes it only reports what would happen; the exit status is then 0 if the
takeover is possible, and 1 if not.

If several nodes survive, preview the takeover on each of them, and choose the one with the
longest log. A cluster has several standbys while it grows or replaces its standby, and only
the longest log has every acknowledged write. If this node knows of another standby, --yes
is refused unless you add --longest-log.

The standby continues from its own log. Every acknowledged write of tier 1 is in it; the
newest writes of tiers 2 and 3 may not be. Keep the old master stopped: it would run as a
second cluster until it contacts the new generation. At that point it stops, keeps its data,
and tells you to start it with --join. Its log is then moved to quarantine/, and it joins as
a new node with its volumes and disks. So does a host that has lost only its data directory.`

// takeoverFlags are the flags of `tiercel takeover`.
type takeoverFlags struct {
	dir        string
	yes        bool // false: only show a preview
	longestLog bool
}

// takeoverCommand returns the command `tiercel takeover`.
func takeoverCommand() *cli.Command {
	f := &takeoverFlags{}
	cmd := cli.Local(&cli.Command{
		Use:   "takeover --data-dir DIR [--yes] [--longest-log]",
		Short: "Manually make a stopped standby the master of its cluster",
		Long:  takeoverHelp,
		Example: `  tiercel takeover --data-dir /srv/tiercel
  tiercel takeover --data-dir /srv/tiercel --yes && tiercel server --data-dir /srv/tiercel`,
	}, f.run)
	flags := cmd.Flags()
	flags.StringVar(&f.dir, "data-dir", "./tiercel-data", "`DIR` of the stopped node")
	addConfigFlag(cmd)
	flags.BoolVar(&f.yes, "yes", false, "confirm that the other voters are permanently lost, and take over")
	flags.BoolVar(&f.longestLog, "longest-log", false, "confirm that no surviving standby has a longer log")
	return cmd
}

// run previews or performs the takeover. actors.TakeOver decides whether it is allowed; its refusal is the command's
// error, also in a preview. Only the refusal for lack of --longest-log is a warning in a preview, because the operator
// needs the previews of all standbys to compare their logs.
func (f *takeoverFlags) run(c *cli.Call) error {
	fs, err := existingDir("take over", f.dir)
	if err != nil {
		return err
	}
	takeover, err := actors.TakeOver(fs, recovery.OpenLive, rand.Reader, f.mode())
	if err != nil {
		return err
	}
	if f.yes {
		acted(c, f.dir, takeover.Node, "takeover", takeoverAuditDetail(takeover), nil) // writes the audit log
	}
	return c.Show(takeoverJSON(takeover, f.yes), nil, func() { printTakeover(c, takeover, f.yes) })
}

// mode returns what the operator has confirmed. --longest-log only adds to --yes; alone it is still a preview.
func (f *takeoverFlags) mode() actors.TakeoverMode {
	switch {
	case !f.yes:
		return actors.TakeoverPlan
	case f.longestLog:
		return actors.TakeoverLongestLog
	default:
		return actors.TakeoverApply
	}
}

// existingDir opens the data directory of a node, or returns not_found if it has no node.yaml. The check comes first,
// because NewDirFS would create a directory at a mistyped path.
func existingDir(op, dir string) (vfs.FS, error) {
	if _, err := os.Stat(dir + "/node.yaml"); err != nil {
		return nil, model.Errorf(model.CodeNotFound, op, "%s is not the data directory of a node: %w", dir, err)
	}
	if err := platform.CheckRootMayWrite(dir + "/node.yaml"); err != nil { // a preview writes to it, too
		return nil, model.Errorf(model.CodePermissionDenied, op, "%w", err)
	}
	return vfs.NewDirFS(dir)
}

// The following functions describe a takeover. In an actors.Takeover:
//
//   - Generation is the new cluster generation, and At the index at which this node's log ends;
//   - Superseded are the other members of the log, which the takeover leaves behind: they lose their membership;
//   - Left counts the content that only those members hold. It is nil if counting has failed, which does not prevent a
//     takeover.
//
// The parameter done is false for a preview.

// takeoverAuditDetail describes a completed takeover for the audit log.
func takeoverAuditDetail(t *actors.Takeover) string {
	detail := fmt.Sprintf("made the only voter, at generation %d, fork %s, after log index %d; left behind %s",
		t.Generation, t.Fork, t.At, cli.Count(len(t.Superseded), "member"))
	if t.Left != nil {
		detail += fmt.Sprintf(", which alone hold %s with %s, of %s", cli.Count(t.Left.Volumes, "volume"),
			cli.Bytes(t.Left.Bytes), cli.Count(t.Left.Files, "file"))
	}
	return detail
}

// takeoverJSON returns the result for --output json. Every key is always present; a value that is not known is null.
func takeoverJSON(t *actors.Takeover, done bool) map[string]any {
	out := map[string]any{
		"node":             t.Node,
		"cluster_id":       t.ClusterID,
		"generation":       t.Generation,
		"log_end":          t.At,
		"committed":        t.Committed,
		"other_standbys":   t.OtherStandbys,
		"left_behind":      len(t.Superseded),
		"left_behind_only": t.Left,
		"done":             done,
		"fork":             nil,
		"last_write_at":    nil,
	}
	if t.Fork != "" { // a preview draws no fork id
		out["fork"] = t.Fork
	}
	if !t.LastWritten.IsZero() {
		out["last_write_at"] = t.LastWritten.UTC().Format(time.RFC3339)
	}
	return out
}

// rowPrinter prints a line with a label in the first column. An empty label continues the previous row.
type rowPrinter = func(label, format string, args ...any)

// printTakeover prints the result as text.
func printTakeover(c *cli.Call, t *actors.Takeover, done bool) {
	const labelWidth = 11
	row := cli.RowPrinter(c, labelWidth)
	row("node", "%s of cluster %s", t.Node, t.ClusterID)
	row("generation", "%d instead of %d", t.Generation, t.Generation-1)
	row("log", "ends at %d, known to be committed up to %d", t.At, t.Committed)
	if !t.LastWritten.IsZero() {
		row("last write", "%s, by the clock of the node that took it", t.LastWritten.UTC().Format(time.RFC3339))
	}
	row("left behind", "%s: removed from the cluster", cli.Count(len(t.Superseded), "member"))
	printContentLeftBehind(row, t, done)

	if done {
		row("done", "fork %s; start the node now", t.Fork)
		return
	}
	printPreviewAdvice(row, t)
}

// printContentLeftBehind prints which content a takeover makes unreadable, and how to keep it.
func printContentLeftBehind(row rowPrinter, t *actors.Takeover, done bool) {
	if t.Left == nil {
		row("", "the amount cannot be determined: %s", t.LeftUnknown)
		return
	}
	if t.Left.Volumes == 0 {
		row("", "by the catalog here they hold nothing alone: each volume in use has a copy on another node")
		return
	}
	row("", "by the catalog here they alone hold %s with %s in use, and content of %s",
		cli.Count(t.Left.Volumes, "volume"), cli.Bytes(t.Left.Bytes), cli.Count(t.Left.Files, "file"))

	// From cluster version 31 on, the catalog remembers that content, and adopts the copies when their disks return.
	if t.Left.Adoptable {
		row("", "these files are unreadable until those hosts are started with their disks and --join")
		row("", "if the disks are lost, give the files up with 'tiercel workers rm WORKER --force'")
		return
	}

	// An older cluster records the content as lost. That happens at the node's next start, because this command adds
	// no log entry. So a recovery can still keep the content, even after --yes.
	if done {
		row("", "that data is lost once this node starts; until then, 'tiercel recover' can still keep it:")
	} else {
		row("", "if their directories still exist, use 'tiercel recover' instead to keep that data:")
	}
	row("", "  tiercel recover --discard-log --data-dir THIS --data-dir THEIRS…")
	row("", "it recovers recent changes only if they were journaled, and says so before it does anything")
}

// printPreviewAdvice prints what to check before a takeover, and the flags that confirm it.
func printPreviewAdvice(row rowPrinter, t *actors.Takeover) {
	confirmation := "--yes"
	// The master needs only one standby to confirm a write. With several, this log may therefore lack acknowledged
	// writes, and --yes alone is refused.
	if t.OtherStandbys > 0 {
		confirmation += " --longest-log"
		row("warning", "%s may have acknowledged writes that this one lacks",
			cli.Count(t.OtherStandbys, "other standby node"))
	}
	row("compare", "if other nodes survive, run this preview on each, and take over on the longest log")
	row("", "if this node stopped before the others, their later files return only under /lost+found;")
	row("", "'tiercel doctor' with the others' disks says whether 'tiercel recover' would keep more")
	row("next", "nothing was changed; repeat with %s when the old master is permanently lost", confirmation)
}
