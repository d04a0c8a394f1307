package datadir

import (
	"fmt"
	"io"
	"path"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
)

// The id of a fork begins with the command that created it.
const (
	ForkOfTakeover = "t-"
	ForkOfRecovery = "f-" // recover or restore
)

// Supersede records that a node with a log has met a higher generation. fork is its id, or "" if that is unknown.
func (n *NodeFile) Supersede(generation uint64, fork string) {
	// A generation may be met first without its id. A later call with the id can then show that it was a takeover.
	if generation > n.SupersededBy || (generation == n.SupersededBy && fork != "") {
		n.SupersededBy = generation
		// A generation in between may have been a restore, which needs this node's volumes.
		n.Abandoned = strings.HasPrefix(fork, ForkOfTakeover) && generation == n.Generation+1
	}
}

// SupersededError tells the operator of a superseded node what to do.
func (n NodeFile) SupersededError() *model.Error {
	if n.Abandoned {
		return model.Errorf(model.CodeStaleEpoch, "join",
			"the cluster was taken over without this node, and is at generation %d. Restart this node with --join: "+
				"it moves its log to quarantine/, and joins as a new node with its volumes", n.SupersededBy)
	}
	return model.Errorf(model.CodeStaleEpoch, "join",
		"the cluster has continued without this node, and is at generation %d. After a recovery or a restore, run "+
			"'tiercel recover --worker --data-dir DIR --yes' to keep this node's volumes in use, then start it with "+
			"--join. If a takeover has removed this node, add --new-id to that command",
		n.SupersededBy)
}

// setAside moves the log of a node whose cluster was taken over without it to quarantine/superseded-<generation>-<raft
// id>/, with its node.yaml and the reason. The directory then belongs to a new node, which joins with the old volumes.
// If it is interrupted, the next start finds the old node.yaml and continues.
func (d *Dir) setAside(random io.Reader) error {
	const op = "set superseded data aside"
	old := d.node
	target := path.Join(files.QuarantineDir, fmt.Sprintf("superseded-%d-%016x", old.SupersededBy, old.RaftID))
	text := fmt.Sprintf(
		"%s was at generation %d of cluster %s, which was taken over without it as generation %d.\n"+
			"It was then started with --join, as a new node that has kept the volumes.\n"+
			"This directory holds the log and the snapshots of %s. They may hold writes that the\n"+
			"new generation does not have. Nothing here is used or deleted.\n",
		old.NodeID, old.Generation, old.ClusterID, old.SupersededBy, old.NodeID)
	if err := d.moveAside(op, target, text, old, files.LogDir, files.SnapshotsDir); err != nil {
		return err
	}
	next, err := old.Successor(random)
	if err != nil {
		return err
	}
	// The takeover has left the old node behind, so the cluster may end its membership when this one joins. TakeNewID
	// does not set this.
	next.EndsPredecessor = true
	d.node = next
	d.aside = &Aside{Dir: target, Node: old.NodeID, Superseded: old.SupersededBy}
	return nil
}

// Successor returns the identity of a new node that keeps the volumes and the disks of n. It has none of n's rights: it
// must be admitted like any other node.
func (n NodeFile) Successor(random io.Reader) (NodeFile, error) {
	next, err := newNodeFile(random, true)
	if err != nil {
		return next, files.Unavailable(err, "draw a node id", "there are no random numbers")
	}
	next.Predecessor = n.NodeID
	// ClusterID stays empty until the node is admitted. DisksOf keeps it from joining another cluster with these
	// volumes.
	next.DisksOf = n.Cluster()
	next.Peers = n.Peers
	next.Mounts = n.Mounts
	return next, nil
}

// TakeNewID makes the directory that of a new node, which joins the same cluster with the same volumes and disks. It is
// for a node whose membership has ended. The directory must have no log.
func (d *Dir) TakeNewID(random io.Reader) error {
	next, err := d.Identity().Successor(random)
	if err != nil {
		return err
	}
	return d.UpdateNode(func(n *NodeFile) { *n = next })
}

// moveAside moves directories to target, with the reason and node.yaml. It writes these two first, so that no data is
// there without them.
func (d *Dir) moveAside(op, target, reason string, node NodeFile, dirs ...string) error {
	body, err := node.encode()
	if err != nil {
		return model.Errorf(model.CodeInternal, op, "node.yaml cannot be encoded: %w", err)
	}
	if err := d.FS.MkdirAll(target); err != nil {
		return files.Unavailable(err, op, "%s/ cannot be made", target)
	}
	for _, f := range []struct {
		name string
		data []byte
	}{{"reason.txt", []byte(reason)}, {nodeFile, body}} {
		if err := files.Replace(d.FS, path.Join(target, f.name), f.data); err != nil {
			return files.Unavailable(err, op, "%s cannot be written", path.Join(target, f.name))
		}
	}
	for _, dir := range dirs {
		if err := d.moveTree(dir, path.Join(target, dir)); err != nil {
			return files.Unavailable(err, op, "%s/ cannot be moved to %s", dir, target)
		}
	}
	return nil
}

// Aside describes the log that was quarantined at startup.
type Aside struct {
	Dir        string // below the data directory
	Node       model.NodeID
	Superseded uint64 // the higher generation that the node had met
}

// SetAside returns the log quarantined during this start, or nil. Later starts do not report it.
func (d *Dir) SetAside() *Aside { return d.aside }

// moveTree moves all files below from to the same places below to, and keeps the directories of from. It makes the new
// names durable before the removal of the old ones.
func (d *Dir) moveTree(from, to string) error {
	names, err := d.FS.List(from)
	if err != nil {
		return err
	}
	if err := d.FS.MkdirAll(to); err != nil {
		return err
	}
	for _, name := range names {
		if sub, isDir := strings.CutSuffix(name, "/"); isDir {
			if err := d.moveTree(path.Join(from, sub), path.Join(to, sub)); err != nil {
				return err
			}
			continue
		}
		move := d.FS.Rename
		if _, err := d.FS.Stat(path.Join(to, name)); err == nil {
			// After a power loss between the two syncs, the file has both names. Renaming it to itself would change
			// nothing.
			move = func(name, _ string) error { return d.FS.Remove(name) }
		}
		if err := move(path.Join(from, name), path.Join(to, name)); err != nil {
			return err
		}
	}
	if err := d.FS.SyncDir(to); err != nil {
		return err
	}
	return d.FS.SyncDir(from)
}

// DeleteAside deletes a directory of quarantine/, if it exists.
func (d *Dir) DeleteAside(name string) error {
	target := path.Join(files.QuarantineDir, name)
	return files.Unavailable(d.removeTree(target), "delete a quarantined log", "%s cannot be deleted", target)
}

func (d *Dir) removeTree(dir string) error {
	names, err := files.ListIfExists(d.FS, dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		remove := d.FS.Remove
		if strings.HasSuffix(name, "/") {
			remove = d.removeTree
		}
		if err := remove(path.Join(dir, name)); err != nil {
			return err
		}
	}
	return files.IgnoreMissing(d.FS.Remove(dir))
}
