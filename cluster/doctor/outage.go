package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/logconf"
)

// This file has the advice for a cluster without a master.

// whyWait returns why nothing destructive may be advised yet, or "". Whatever runs or could not be read may have the
// newest log, or belong to a cluster that works.
func (f Findings) whyWait() string {
	switch running := f.inState(Running); {
	case len(f.inState(Unreadable)) > 0:
		return "Run this command again when all directories can be examined."
	case len(running) > 0:
		return fmt.Sprintf("If the other voters are permanently lost, stop the node of %s, and run this command "+
			"again. It can read only the log of a stopped node.", running[0].Path)
	case slices.ContainsFunc(f.Disks, func(d Disk) bool { return d.InUse }):
		return "A running node uses some of these disks. To take over or recover, stop it, and run this command again."
	case f.Cluster != nil:
		return "If the missing voters are permanently lost, stop the running nodes, and run this command on each " +
			"of their machines, with --data-dir."
	case len(f.Listening) > 0:
		return fmt.Sprintf("Other nodes are running, at %s, and may have a master. Run this command again with "+
			"--server and the URL of one, and with credentials. To take over or recover, stop them first.",
			strings.Join(f.Listening, ", "))
	}
	return ""
}

func (f Findings) stepsWithoutMaster() (steps []Step) {
	startable := f.directories(func(d Directory) bool {
		return d.State == Stopped && d.Log != Unusable && !d.Stale && !f.isSuperseded(d) && !f.isRemoved(d)
	})
	for _, d := range startable {
		steps = append(steps, Step{
			Text:    fmt.Sprintf("Start the node of %s with its usual flags.", d.Path),
			Command: "tiercel server --data-dir " + quoted(d.Path),
		})
	}
	for _, d := range f.directories(f.isRemoved) {
		steps = append(steps, Step{Text: fmt.Sprintf("The node of %s was removed from the cluster, so its vote does "+
			"not count, and it cannot take over. Keep the directory until the cluster has a master.", d.Path)})
	}
	logs := f.logs()
	// Some directories or disks cannot simply be started. They get their advice once there is a master to join.
	others := len(f.stopped()) > len(startable) || f.hasOrphans()
	// Starting these nodes is enough to elect a master, and loses nothing.
	if len(logs) > 0 && summarize(logs).Majority {
		if others {
			steps = append(steps, Step{Text: "When the cluster has a master, run this command again for the rest."})
		}
		return steps
	}
	if len(f.Directories)+len(f.Disks) == 0 && f.Cluster == nil {
		return []Step{{Text: "No node answers, and no directory was named. Run this command on the machine of a " +
			"node, with --data-dir or --config; or name a running node with --server."}}
	}
	if !f.isSingleNode() {
		steps = append(steps, Step{Text: "Start every other node that can be started, or repair the network between " +
			"them. Run this command on each machine whose node exits."})
	}
	switch why := f.whyWait(); {
	case why != "":
		return append(steps, Step{Text: why})
	case len(logs) > 0 && !f.archiveIsNewer():
		return append(steps, takeoverStep(logs, summarize(logs)))
	// A newer generation exists elsewhere. A recovery from these directories would create a second cluster.
	case len(f.superseded()) > 0:
		return append(steps, Step{Text: fmt.Sprintf("The cluster has continued as generation %d, on other nodes. "+
			"Start those, and run this command again with --server.", f.newestGeneration())})
	}
	return append(steps, f.recoverySteps()...)
}

// archiveIsNewer reports whether the archive on the disks reaches further than all logs. A takeover would then lose
// more changes than a recovery.
func (f Findings) archiveIsNewer() bool {
	reaches := func(d Directory) bool { return d.End.Last >= f.Recovery.LogIndex }
	return f.Recovery != nil && f.Recovery.Problem == "" && !slices.ContainsFunc(f.logs(), reaches)
}

// isSingleNode reports whether the only directory is that of a node which knows no other.
func (f Findings) isSingleNode() bool {
	return len(f.Directories) == 1 && f.Directories[0].State == Stopped && len(f.Directories[0].Peers) == 0
}

func takeoverStep(logs []Directory, s logconf.Summary) Step {
	best := logs[s.Furthest]
	t := best.Takeover
	loses := fmt.Sprintf("the changes after entry %d%s, if another log has any", t.LogEnd, madeAt(t.LastWrite))
	// Adoptable says that the content on the other hosts stays known, and is readable again when they join. Before
	// cluster version 31, a takeover records it as lost; that is why the text below mentions the upgrade.
	if t.Adoptable {
		loses += "; their content appears under /lost+found when the other hosts join with their disks"
	} else {
		loses += ", and the files that compaction has moved since then"
	}
	switch {
	case t.Unknown != "":
		loses += "; the files that only other voters hold cannot be counted: " + t.Unknown
	case t.Files > 0 && t.Adoptable:
		loses += fmt.Sprintf("; %d files (%d bytes) are unreadable until then", t.Files, t.Bytes)
	case t.Files > 0:
		loses += fmt.Sprintf("; %d files (%d bytes) count as lost until the upgrade is finalized, and the other "+
			"hosts join with their disks", t.Files, t.Bytes)
	}
	return Step{
		Text: fmt.Sprintf("Only %d of the %d voters are here. If the others are permanently lost, take over on the "+
			"longest surviving log; here that is the one of %s. If this node stopped before the others, first run "+
			"this command with their disks, too. Preview the takeover, and repeat it with --yes.",
			s.Voting, s.Voters, best.Path),
		Command: "tiercel takeover --data-dir " + quoted(best.Path),
		Loses:   loses,
	}
}

func (f Findings) recoverySteps() []Step {
	restore := []Step{
		{
			Text:    "If you have a backup of the catalog and the disks, restore it, and let the old nodes join.",
			Command: "tiercel backup restore-catalog FILE --data-dir EMPTY-DIR",
			Loses:   "the changes since that backup; newer content appears under /lost+found",
		},
		{
			Text:    "If the disks are lost, too, restore a backup with content into a new cluster.",
			Command: "tiercel backup restore --from TARGET",
			Loses:   "all changes since that backup",
		},
	}
	r := f.Recovery
	switch {
	case r == nil:
		return restore
	case r.Problem != "":
		return slices.Insert(restore, 0, Step{Text: "The catalog cannot be rebuilt from these disks: " + r.Problem +
			". Run this command on the other machines, or mount their disks here."})
	}
	step := Step{
		Text: fmt.Sprintf("No log here is usable. If no other node has one, rebuild the catalog from the archive on "+
			"the disks; it has %d files. Preview this, and repeat it with --yes.", r.Files),
		Command: "tiercel recover",
		Loses: "the changes after the archive's last one" + madeAt(r.LastWrite) + "; their content appears under " +
			"/lost+found",
	}
	if len(f.logs()) > 0 {
		step.Text = fmt.Sprintf("The archive on the disks is newer than the logs here, so do not take over. If no "+
			"other node has a log, rebuild the catalog from the archive; it has %d files. Preview this, and repeat it "+
			"with --yes.", r.Files)
	}
	// An intact log that gets here is older than the archive, or cannot continue the cluster. The recovery sets it
	// aside only with this flag.
	if slices.ContainsFunc(f.stopped(), func(d Directory) bool { return d.Log == Intact }) {
		step.Command += " --discard-log"
	}
	// The first directory becomes the voter, and that of a removed node would need a new id.
	members := slices.DeleteFunc(f.stopped(), f.isRemoved)
	for _, d := range append(members, f.directories(f.isRemoved)...) {
		step.Command += " --data-dir " + quoted(d.Path)
	}
	if len(f.stopped()) == 0 {
		step.Command += " --data-dir " + f.emptyDir()
	}
	for _, d := range f.usableDisks() {
		step.Command += " --disk " + quoted(d.Path)
	}
	if r.Elsewhere > 0 {
		step.Loses += fmt.Sprintf("; %d files are unreadable until the other hosts join with their disks", r.Elsewhere)
	}
	return []Step{step}
}

func madeAt(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return " (" + t.UTC().Format(time.RFC3339) + ")"
}
