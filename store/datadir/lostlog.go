package datadir

import (
	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// LostLog returns which part of a node's log is missing, or "". It changes nothing. A node that has forgotten its votes
// and confirmations must not vote again under its Raft id, and must not start as if it were new. Damaged files do not
// count as missing: reading them returns an error.
//
// Not every partial loss can be seen: if the node ended while it installed a snapshot, its log may rightly end before
// that snapshot.
func LostLog(fsys vfs.FS, node NodeFile) (what string, err error) {
	entries, err := wal.HoldsEntries(fsys)
	if err != nil {
		return "", err
	}
	snapshots, err := snapshot.List(fsys)
	if err != nil {
		return "", err
	}
	// HeldLog records in node.yaml that the node has been a member of the log. After the third case only a bootstrap
	// node without it is left. Its files must show whether it had a log.
	switch {
	case node.HeldLog && !entries:
		return "log/ is empty, but this node was a member of its cluster's log: " +
			"it has forgotten what it voted for and what it confirmed", nil
	case node.HeldLog && len(snapshots) == 0:
		return "snapshots/ is empty, but this node was a member of its cluster's log, which starts from a snapshot",
			nil
	case node.HeldLog || node.Joined:
		return "", nil // a node that joins has no log until it becomes a member
	case len(snapshots) == 0:
		return lostBeginning(fsys)
	// A bootstrap writes the first snapshot before any entry, so a crash may leave only that. A later snapshot proves
	// that there were entries.
	case !entries && snapshots[len(snapshots)-1] > snapshot.FirstIndex:
		return "log/ is empty but snapshots/ has more than the first one", nil
	}
	return "", nil
}

// lostBeginning returns what is wrong with a bootstrap node's directory that has no snapshots. Such a node writes its
// first snapshot before anything else.
func lostBeginning(fsys vfs.FS) (what string, err error) {
	for _, dir := range withTierDirs(files.LogDir) {
		names, err := files.ListIfExists(fsys, dir)
		if err != nil {
			return "", files.Unavailable(err, "open data directory", "%s/ cannot be listed", dir)
		}
		if len(names) > 0 {
			return "snapshots/ is empty but " + dir + "/ is not", nil
		}
	}
	return "", nil
}

// RefuseLostLog returns LostLog as an error that says what to do, or nil.
func RefuseLostLog(fsys vfs.FS, node NodeFile) error {
	what, err := LostLog(fsys, node)
	if err != nil || what == "" {
		return err
	}
	return model.Errorf(model.CodeCorrupt, "open data directory", "%s; nothing was changed. %s", what,
		LostLogHelp(fsys, node))
}

// LostLogHelp returns the advice for a lost log. A node counts as a single node if it knows no peers and has a log
// mark, which only a sole voter writes.
func LostLogHelp(fsys vfs.FS, node NodeFile) string {
	if len(node.Peers) > 0 || ReadLogMark(fsys, node) == 0 {
		return wal.LostHelp
	}
	return "This is a single node: `tiercel recover --data-dir DIR --yes` rebuilds the catalog from its volumes"
}
