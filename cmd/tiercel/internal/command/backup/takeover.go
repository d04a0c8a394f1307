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
	"tiercel/store/vfs"
)

func takeoverCommand() *cli.Command {
	var (
		dir          string
		yes, longest bool
	)
	cmd := cli.Local(&cli.Command{
		Use:   "takeover --data-dir DIR [--yes] [--longest-log]",
		Short: "Manually make a stopped standby the master of its cluster",
		Long: `Use this if the master is permanently lost and there are no other voters: in a cluster of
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
a new node with its volumes and disks. So does a host that has lost only its data directory.`,
		Example: `  tiercel takeover --data-dir /srv/tiercel
  tiercel takeover --data-dir /srv/tiercel --yes && tiercel server --data-dir /srv/tiercel`,
	}, func(c *cli.Call) error {
		fs, err := existingDir("take over", dir)
		if err != nil {
			return err
		}
		mode := actors.TakeoverPlan
		if yes && longest {
			mode = actors.TakeoverLongestLog
		} else if yes {
			mode = actors.TakeoverApply
		}
		t, err := actors.TakeOver(fs, recovery.OpenLive, rand.Reader, mode)
		if err != nil {
			return err
		}
		if yes {
			acted(c, dir, t.Node, "takeover", takeoverDone(t), nil)
		}
		return c.Show(takeoverJSON(t, yes), nil, func() { printTakeover(c, t, yes) })
	})
	flags := cmd.Flags()
	flags.StringVar(&dir, "data-dir", "./tiercel-data", "`DIR` of the stopped node")
	addConfigFlag(cmd)
	flags.BoolVar(&yes, "yes", false, "confirm that the other voters are permanently lost, and take over")
	flags.BoolVar(&longest, "longest-log", false, "confirm that no surviving standby has a longer log")
	return cmd
}

// takeoverDone describes a takeover for the audit log.
func takeoverDone(t *actors.Takeover) string {
	done := fmt.Sprintf("made the only voter, at generation %d, fork %s, after log index %d; left behind %s",
		t.Generation, t.Fork, t.At, cli.Count(len(t.Superseded), "member"))
	if t.Left != nil {
		done += fmt.Sprintf(", which alone hold %s with %s, of %s", cli.Count(t.Left.Volumes, "volume"),
			cli.Bytes(t.Left.Bytes), cli.Count(t.Left.Files, "file"))
	}
	return done
}

// existingDir opens a data directory, or returns not_found if it has no node.yaml.
func existingDir(op, dir string) (vfs.FS, error) {
	if _, err := os.Stat(dir + "/node.yaml"); err != nil {
		return nil, model.Errorf(model.CodeNotFound, op, "%s is not the data directory of a node: %w", dir, err)
	}
	return vfs.NewDirFS(dir)
}

func takeoverJSON(t *actors.Takeover, done bool) map[string]any {
	out := map[string]any{
		"node": t.Node, "cluster_id": t.ClusterID, "generation": t.Generation, "log_end": t.At,
		"committed": t.Committed, "other_standbys": t.OtherStandbys,
		"left_behind": len(t.Superseded), "left_behind_only": t.Left, "done": done, "fork": nil, "last_write_at": nil,
	}
	if t.Fork != "" {
		out["fork"] = t.Fork
	}
	if !t.LastWritten.IsZero() {
		out["last_write_at"] = t.LastWritten.UTC().Format(time.RFC3339)
	}
	return out
}

func printTakeover(c *cli.Call, t *actors.Takeover, done bool) {
	row := cli.RowPrinter(c, 11)
	row("node", "%s of cluster %s", t.Node, t.ClusterID)
	row("generation", "%d instead of %d", t.Generation, t.Generation-1)
	row("log", "ends at %d, known to be committed up to %d", t.At, t.Committed)
	if !t.LastWritten.IsZero() {
		row("last write", "%s, by the clock of the node that took it", t.LastWritten.UTC().Format(time.RFC3339))
	}
	row("left behind", "%s: removed from the cluster", cli.Count(len(t.Superseded), "member"))
	takeoverCosts(t, done, row)
	if done {
		row("done", "fork %s; start the node now", t.Fork)
		return
	}
	confirm := "--yes"
	if t.OtherStandbys > 0 {
		confirm += " --longest-log"
		row("warning", "%s may have acknowledged writes that this one lacks",
			cli.Count(t.OtherStandbys, "other standby node"))
	}
	row("compare", "if other nodes survive, run this preview on each, and take over on the longest log")
	row("", "if this node stopped before the others, their later files return only under /lost+found;")
	row("", "'tiercel doctor' with the others' disks says whether 'tiercel recover' would keep more")
	row("next", "nothing was changed; repeat with %s when the old master is permanently lost", confirm)
}

// takeoverCosts prints which data a takeover makes unreadable, and how to keep it.
func takeoverCosts(t *actors.Takeover, done bool, row func(name, format string, args ...any)) {
	switch {
	case t.Left == nil:
		row("", "the amount cannot be determined: %s", t.LeftUnknown)
		return
	case t.Left.Volumes == 0:
		row("", "by the catalog here they hold nothing alone: each volume in use has a copy on another node")
		return
	}
	row("", "by the catalog here they alone hold %s with %s in use, and content of %s",
		cli.Count(t.Left.Volumes, "volume"), cli.Bytes(t.Left.Bytes), cli.Count(t.Left.Files, "file"))
	if t.Left.Adoptable {
		row("", "these files are unreadable until those hosts are started with their disks and --join")
		row("", "if the disks are lost, give the files up with 'tiercel workers rm WORKER --force'")
		return
	}
	if done {
		row("", "that data is lost once this node starts; until then, 'tiercel recover' can still keep it:")
	} else {
		row("", "if their directories still exist, use 'tiercel recover' instead to keep that data:")
	}
	row("", "  tiercel recover --discard-log --data-dir THIS --data-dir THEIRS…")
	row("", "it recovers recent changes only if they were journaled, and says so before it does anything")
}
