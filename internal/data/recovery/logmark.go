package recovery

import (
	"slices"

	"tiercel/store/datadir"
)

// RaiseLogMark raises the log mark of a node to the highest one on its disks, so that a data directory that was rolled
// back counts as a log that has lost its end. It looks at the paths that the node has used, and at the named ones. It
// skips disks that cannot be read. open may be nil. It also gives dir the highest commit mark of those disks.
func RaiseLogMark(dir *datadir.Dir, open OpenPath, named ...string) error {
	node := dir.Identity()
	if open == nil {
		return nil
	}
	paths := slices.Clone(named)
	for _, m := range node.Mounts {
		paths = append(paths, m.Path)
	}
	var highest uint64
	var committed datadir.CommitMark
	for _, path := range paths {
		if fs, err := open(path); err == nil {
			highest = max(highest, datadir.ReadLogMark(fs, node))
			if mark := datadir.ReadCommitMark(fs, node); mark.Index > committed.Index {
				committed = mark
			}
			_ = fs.Close() // nothing was written
		}
	}
	dir.MarkCommit(committed)
	if highest <= datadir.ReadLogMark(dir.FS, node) {
		return nil
	}
	return datadir.LogMark{RaftID: node.RaftID, Index: highest}.CopyTo(dir.FS)
}
