package doctor

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/logconf"
)

// Advise returns the next steps, the least destructive first. It returns none if nothing is wrong.
func Advise(f Findings) []Step {
	if ids := f.clusterIDs(); len(ids) > 1 {
		return []Step{{Text: "These directories, disks and nodes belong to different clusters: " +
			strings.Join(ids, ", ") + ". Run this command again with those of one cluster, and check --server."}}
	}
	if f.Cluster != nil && f.Cluster.Generation != 0 && f.Cluster.Generation < f.newestGeneration() {
		return []Step{{Text: fmt.Sprintf("The master at %s is of generation %d, but a takeover or a recovery has "+
			"created generation %d. The running nodes exit when they meet it, and their newer changes are lost. Copy "+
			"those out first, or do not start the newer generation.",
			f.Cluster.Master, f.Cluster.Generation, f.newestGeneration())}}
	}
	steps := append(f.waitingSteps(), f.accessSteps()...)
	if f.Cluster != nil && f.Cluster.HasMaster {
		return slices.Concat(steps, f.rejoinSteps(f.stopped(), f.Cluster.Master), f.diskSteps(), f.Cluster.Problems)
	}
	return append(steps, f.stepsWithoutMaster()...)
}

// NeedsRecovery reports whether Advise may suggest `tiercel recover`, and so needs Findings.Recovery. That is so
// without a usable log, and also if the disks of other nodes may have an archive that is newer than the logs. It is
// false while anything runs or is unreadable, and if a newer generation exists, which a recovery would split off from.
func (f Findings) NeedsRecovery() bool {
	logs := f.logs()
	withoutLog := len(f.stopped()) > len(logs) || f.hasOrphans()
	return withoutLog && len(f.clusterIDs()) == 1 && f.whyWait() == "" && len(f.superseded()) == 0 &&
		(len(logs) == 0 || !summarize(logs).Majority)
}

func summarize(logs []Directory) logconf.Summary {
	var ends []logconf.End
	for _, d := range logs {
		ends = append(ends, d.End)
	}
	return logconf.Summarize(ends)
}

func (f Findings) clusterIDs() (ids []string) {
	for _, d := range f.Directories {
		ids = append(ids, d.ClusterID)
	}
	for _, d := range f.Disks {
		ids = append(ids, d.ClusterID)
	}
	if f.Cluster != nil {
		ids = append(ids, f.Cluster.ID)
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id == "" })
}

func (f Findings) directories(keep func(Directory) bool) []Directory {
	return slices.DeleteFunc(slices.Clone(f.Directories), func(d Directory) bool { return !keep(d) })
}

func (f Findings) inState(s State) []Directory {
	return f.directories(func(d Directory) bool { return d.State == s })
}

func (f Findings) stopped() []Directory { return f.inState(Stopped) }

func (f Findings) usableDisks() []Disk {
	return slices.DeleteFunc(slices.Clone(f.Disks), func(d Disk) bool { return d.Problem != "" || d.InUse })
}

// isOrphan reports whether a disk's data directory is not among the stopped ones. Only a stopped directory has a Node.
func (f Findings) isOrphan(disk Disk) bool {
	return !slices.ContainsFunc(f.Directories, func(d Directory) bool { return d.Node == disk.Node })
}

func (f Findings) hasOrphans() bool { return slices.ContainsFunc(f.usableDisks(), f.isOrphan) }

// newestGeneration returns the highest generation that anything has seen.
func (f Findings) newestGeneration() (generation uint64) {
	for _, d := range f.Directories {
		generation = max(generation, d.Generation, d.SupersededBy)
	}
	if f.Cluster != nil {
		generation = max(generation, f.Cluster.Generation)
	}
	return generation
}

// isSuperseded reports whether the cluster has continued without a directory's log.
func (f Findings) isSuperseded(d Directory) bool {
	return d.State == Stopped && d.Log != NoLog && d.Generation < f.newestGeneration()
}

func (f Findings) superseded() []Directory { return f.directories(f.isSuperseded) }

// isRemoved reports whether any log of its generation has the node of an intact log as permanently removed.
func (f Findings) isRemoved(d Directory) bool {
	return d.Log == Intact && slices.ContainsFunc(f.Directories, func(other Directory) bool {
		return other.Generation == d.Generation && slices.Contains(other.Removed, d.End.Self)
	})
}

// logs returns the directories whose logs the cluster can continue with. Those of other nodes may still be a source for
// a recovery.
func (f Findings) logs() []Directory {
	return f.directories(func(d Directory) bool {
		// End.Self is the node's own Raft id. A node that its own log does not list is neither a voter nor a learner.
		return d.Log == Intact && logconf.Contains(d.End.Conf, d.End.Self) && !d.Stale && !f.isSuperseded(d) &&
			!f.isRemoved(d)
	})
}

// waitingSteps names what running nodes need before they can start.
func (f Findings) waitingSteps() (steps []Step) {
	for _, d := range f.directories(func(d Directory) bool { return d.WaitingFor != "" }) {
		steps = append(steps, Step{Text: fmt.Sprintf("The node of %s is waiting for %s. Correct that; the node then "+
			"starts by itself.", d.Path, d.WaitingFor)})
	}
	return steps
}

// accessSteps asks for the directories and disks that could not be examined.
func (f Findings) accessSteps() (steps []Step) {
	for _, d := range f.Directories {
		if d.State == Unreadable {
			steps = append(steps, Step{Text: fmt.Sprintf("%s cannot be examined: %s. Run this command as the "+
				"node's user, with the node's version of the program. If a start with sudo has left files of root "+
				"there and on the disks, return them to that user with 'chown -R'.", d.Path, d.Problem)})
		}
		for _, why := range d.MissingDisks {
			steps = append(steps, Step{Text: fmt.Sprintf("Mount a disk of %s, unless it is lost: %s.", d.Path, why)})
		}
	}
	for _, d := range f.Disks {
		if d.Problem != "" {
			steps = append(steps, Step{Text: fmt.Sprintf("Mount %s, or leave it out: %s.", d.Path, d.Problem)})
		}
	}
	return steps
}

// rejoinSteps returns how stopped nodes return to a cluster that has a master at an address.
func (f Findings) rejoinSteps(dirs []Directory, master string) (steps []Step) {
	for _, d := range dirs {
		removed := f.Cluster != nil && slices.Contains(f.Cluster.Removed, d.Node)
		convert := Step{Command: "tiercel recover --worker --discard-log --data-dir " + quoted(d.Path) + " --yes"}
		switch {
		// A takeover has ended the node's membership. Started with --join, it quarantines its log and takes a new id by
		// itself, so no recover step is needed. But if the cluster still lists it, because it became a voter only after
		// the end of the log that was taken over, it must keep its id, and gets one of the steps below.
		case d.ByTakeover && (f.Cluster == nil || f.Cluster.Members[d.Node] == nil):
		case removed:
			convert.Text = fmt.Sprintf("The node of %s was removed. If you want it back, give it a new id. The "+
				"cluster adopts the copies that it needs.", d.Path)
			convert.Command = strings.Replace(convert.Command, "--worker", "--worker --new-id", 1)
		case f.isSuperseded(d):
			convert.Text = fmt.Sprintf("The cluster has continued without the log of %s. Quarantine that log; the "+
				"volumes stay in use.", d.Path)
		case d.Stale:
			convert.Text = fmt.Sprintf("%s was rejected as a copy. Start the original instead. Only if that is lost, "+
				"quarantine the log of this copy; its volumes stay in use.", d.Path)
		case d.Log == Unusable:
			convert.Text = fmt.Sprintf("The log of %s is unusable. Quarantine it; the volumes stay in use, and the "+
				"node gets the log from the master.", d.Path)
		}
		if convert.Text != "" {
			steps = append(steps, convert)
		}
		steps = append(steps, Step{
			Text:    fmt.Sprintf("Start the node of %s with its usual flags, and with --join.", d.Path),
			Command: "tiercel server --data-dir " + quoted(d.Path) + " --join " + master,
		})
	}
	return steps
}

// diskSteps returns how unused disks return to a cluster that has a master.
func (f Findings) diskSteps() (steps []Step) {
	flags := map[string]string{}
	nodes := []string{}
	var removed []Step // they come last, because their node may have to start first
	for _, d := range f.usableDisks() {
		// The disk's node is still a member, but no longer has this disk.
		if own, member := f.Cluster.Members[d.Node]; member && !slices.Contains(own, d.ID) {
			// A new data directory would take the identity of that node, and lock it out.
			removed = append(removed, Step{
				Text:    fmt.Sprintf("%s was removed. To use it again with its copies, add it to a node.", d.Path),
				Command: "tiercel disks add WORKER " + quoted(d.Path),
			})
			continue
		}
		if !f.isOrphan(d) {
			continue
		}
		if flags[d.Node] == "" {
			nodes = append(nodes, d.Node)
		}
		flags[d.Node] += " --disk " + quoted(d.Path)
	}
	for _, node := range nodes {
		steps = append(steps, Step{
			Text: fmt.Sprintf("Only if the data directory of %s is lost, start a node with an empty one and these "+
				"disks. A secure cluster also needs a token of 'tiercel access join-token create --rejoin'.", node),
			Command: "tiercel server --data-dir " + f.emptyDir() + flags[node] + " --join " + f.Cluster.Master,
		})
	}
	return append(steps, removed...)
}

func (f Findings) emptyDir() string {
	if empty := f.inState(Empty); len(empty) > 0 {
		return quoted(empty[0].Path)
	}
	return "EMPTY-DIR"
}

// quoted returns a path as one word for a POSIX shell.
func quoted(path string) string {
	special := func(r rune) bool {
		alphanumeric := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9')
		return !alphanumeric && !strings.ContainsRune("/._-+:@", r)
	}
	if !strings.ContainsFunc(path, special) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
