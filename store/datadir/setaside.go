package datadir

import (
	"fmt"
	"io"
	"path"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// The id of a fork begins with the command that created it.
const (
	ForkOfTakeover = "t-"
	ForkOfRecovery = "f-" // recover or restore
)

// Supersede records that a node with a log has met a higher generation. fork is its id, or "" if that is unknown.
func (n *NodeFile) Supersede(generation uint64, fork string) {
	if generation > n.SupersededBy || generation == n.SupersededBy && fork != "" {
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
				"it moves its data, volumes included, to quarantine/ and joins as a new node", n.SupersededBy)
	}
	return model.Errorf(model.CodeStaleEpoch, "join",
		"the cluster has continued without this node, and is at generation %d. After a recovery or a restore, run "+
			"'tiercel recover --worker --data-dir DIR --yes' to keep this node's volumes in use, then start it with "+
			"--join. If a takeover has removed this node, start it with an empty data directory instead",
		n.SupersededBy)
}

// setAside moves the data of a node whose cluster was taken over without it to quarantine/superseded-<generation>-<raft
// id>/, with its node.yaml and the reason. The directory then belongs to a new node, which joins. If it is interrupted,
// the next start finds the old node.yaml and continues.
func (d *Dir) setAside(random io.Reader) error {
	const op = "set superseded data aside"
	old := d.node
	target := path.Join(files.QuarantineDir, fmt.Sprintf("superseded-%d-%016x", old.SupersededBy, old.RaftID))
	text := fmt.Sprintf(
		"%s was at generation %d of cluster %s, which was taken over without it as generation %d.\n"+
			"It was then started with --join, as a new node.\n"+
			"This directory holds the log, the snapshots and the volumes of %s. They may hold writes that the\n"+
			"new generation does not have. Nothing here is used or deleted.\n",
		old.NodeID, old.Generation, old.ClusterID, old.SupersededBy, old.NodeID)
	if err := d.moveAside(op, target, text, old, files.LogDir, files.SnapshotsDir, files.VolumesDir); err != nil {
		return err
	}
	next, err := newNodeFile(random, true)
	if err != nil {
		return files.Unavailable(err, op, "no random numbers for the node's identity")
	}
	next.Peers, next.Mounts = old.Peers, old.Mounts
	d.node = next
	d.aside, err = countAside(d.FS, target, old)
	return err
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

// Aside describes the data that was quarantined at startup.
type Aside struct {
	Dir        string // below the data directory
	Node       model.NodeID
	Superseded uint64 // the higher generation that the node had met
	Volumes    int
	Bytes      int64 // of the volumes
}

// SetAside returns the data quarantined during this start, or nil. Later starts do not report it.
func (d *Dir) SetAside() *Aside { return d.aside }

// countAside counts the volumes in target, including those that an interrupted start has moved there.
func countAside(fsys vfs.FS, target string, old NodeFile) (*Aside, error) {
	a := &Aside{Dir: target, Node: old.NodeID, Superseded: old.SupersededBy}
	for _, tier := range model.Tiers {
		dir := path.Join(target, files.TierDir(tier))
		names, err := files.ListIfExists(fsys, dir)
		if err != nil {
			return nil, files.Unavailable(err, "set superseded data aside", "%s/ cannot be listed", dir)
		}
		for _, name := range names {
			if info, err := fsys.Stat(path.Join(dir, name)); err == nil && strings.HasSuffix(name, ".vol") {
				a.Volumes++
				a.Bytes += info.Size
			}
		}
	}
	return a, nil
}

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
