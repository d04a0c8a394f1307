package datadir

import (
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

const commitMarkFile = files.VolumesDir + "/commit-mark"

// CommitMark is the newest committed entry that a member of the log has, with any number of voters. It is only on the
// node's disks, which get it about once a second. If the data directories of most voters are rolled back and their
// disks are not, nothing else shows that the volumes are newer than the catalog. The zero value says nothing.
//
// Layout: the four fields (8 bytes each), crc32c (4), little-endian.
type CommitMark struct{ RaftID, Generation, Index, Term uint64 }

// CopyTo writes the mark to a disk, without a sync.
func (m CommitMark) CopyTo(fsys vfs.FS) error {
	return copyMark(fsys, commitMarkFile, m.RaftID, m.Generation, m.Index, m.Term)
}

// ReadCommitMark returns the mark of a disk, or the zero value if it has none that applies to the node.
func ReadCommitMark(fsys vfs.FS, node NodeFile) (m CommitMark) {
	if readMark(fsys, commitMarkFile, &m.RaftID, &m.Generation, &m.Index, &m.Term); !m.AppliesTo(node) {
		return CommitMark{}
	}
	return m
}

// AppliesTo reports whether the node's log must have the marked entry. It need not if the node has given up that log,
// or after a takeover or a recovery, which scans the volumes.
func (m CommitMark) AppliesTo(node NodeFile) bool {
	return m.RaftID == node.RaftID && m.Generation >= node.Generation
}

// MarkCommit sets the commit mark that the disks copy. It supplies the generation, and does not block.
func (d *Dir) MarkCommit(m CommitMark) {
	d.nodeMu.Lock()
	m.Generation = d.node.Generation
	d.nodeMu.Unlock()
	d.mark.commit.Store(&m)
}

// CommitMark returns the mark of the last MarkCommit. It does not block.
func (d *Dir) CommitMark() CommitMark {
	if mark := d.mark.commit.Load(); mark != nil {
		return *mark
	}
	return CommitMark{}
}
