package datadir

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"sync"
	"sync/atomic"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// The log mark is the index of the newest entry that a node made durable as the only voter. No other node can tell that
// node when its log loses its end, so the mark is kept apart from the log, with the volumes. It is written after the
// log's fsync and is not synced itself: after a power loss it may be behind the log, but never ahead. The other
// disks of the node get a copy about once a second.
//
// The commit mark is the index of the newest committed entry that a member of the log has, with any number of voters.
// It is only on the node's disks, which get it about once a second. If the data directories of most voters are rolled
// back and their disks are not, nothing else shows that the volumes are newer than the catalog.
//
// Layout of both: Raft id (8 bytes), index (8), crc32c (4), little-endian.
const (
	logMarkFile    = files.VolumesDir + "/log-mark"
	commitMarkFile = files.VolumesDir + "/commit-mark"
	logMarkBytes   = 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// LogMark says that the log with a Raft id is durable up to an index. The zero value says nothing.
type LogMark struct{ RaftID, Index uint64 }

func (m LogMark) writeTo(f vfs.File) error {
	data := binary.LittleEndian.AppendUint64(make([]byte, 0, logMarkBytes), m.RaftID)
	data = binary.LittleEndian.AppendUint64(data, m.Index)
	_, err := f.WriteAt(binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, castagnoli)), 0)
	return err
}

// CopyTo writes the mark to a disk or a data directory, without a sync.
func (m LogMark) CopyTo(fsys vfs.FS) error { return m.copyTo(fsys, logMarkFile) }

// CopyCommitTo is CopyTo for a commit mark.
func (m LogMark) CopyCommitTo(fsys vfs.FS) error { return m.copyTo(fsys, commitMarkFile) }

func (m LogMark) copyTo(fsys vfs.FS, name string) error {
	f, err := openMark(fsys, name)
	if err != nil {
		return err
	}
	return errors.Join(m.writeTo(f), f.Close())
}

func openMark(fsys vfs.FS, name string) (vfs.File, error) {
	f, err := fsys.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return fsys.Create(name)
	}
	return f, err
}

// logMark is the open file of the mark.
type logMark struct {
	mu   sync.Mutex
	file vfs.File
	// newest is read by the actors of other disks, which must not wait for this one.
	newest atomic.Pointer[LogMark]
	// commit is the commit mark, which has no file here.
	commit atomic.Pointer[LogMark]
}

// MarkLog records that the log is durable up to index. After an error the mark keeps a lower index, which is safe.
func (d *Dir) MarkLog(raftID, index uint64) error {
	m := &d.mark
	mark := LogMark{RaftID: raftID, Index: index}
	// Publish the mark first, so that the other disks get it even if this write hangs or fails.
	m.newest.Store(&mark)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		f, err := openMark(d.FS, logMarkFile)
		if err != nil {
			return err
		}
		m.file = f
	}
	return mark.writeTo(m.file)
}

// LogMark returns the argument of the last MarkLog. It does not block.
func (d *Dir) LogMark() LogMark {
	if mark := d.mark.newest.Load(); mark != nil {
		return *mark
	}
	return LogMark{}
}

// MarkCommit sets the commit mark that the disks copy. It does not block.
func (d *Dir) MarkCommit(raftID, index uint64) {
	d.mark.commit.Store(&LogMark{RaftID: raftID, Index: index})
}

// CommitMark returns the argument of the last MarkCommit. It does not block.
func (d *Dir) CommitMark() LogMark {
	if mark := d.mark.commit.Load(); mark != nil {
		return *mark
	}
	return LogMark{}
}

func (m *logMark) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file != nil {
		_ = m.file.Close() // nothing depends on the newest mark
		m.file = nil
	}
}

// ReadLogMark returns the marked index, or 0 if the mark is missing, damaged, or of a log under another Raft id.
func ReadLogMark(fsys vfs.FS, node NodeFile) uint64 { return readMark(fsys, logMarkFile, node) }

// ReadCommitMark is ReadLogMark for the commit mark.
func ReadCommitMark(fsys vfs.FS, node NodeFile) uint64 { return readMark(fsys, commitMarkFile, node) }

func readMark(fsys vfs.FS, name string, node NodeFile) uint64 {
	data, err := vfs.ReadFile(fsys, name, logMarkBytes)
	// The mark is not synced, so a power loss may leave it damaged. The mark of another Raft id belongs to a log that
	// the node has given up, and says nothing about the current one.
	if err != nil || len(data) != logMarkBytes || binary.LittleEndian.Uint64(data) != node.RaftID ||
		binary.LittleEndian.Uint32(data[16:]) != crc32.Checksum(data[:16], castagnoli) {
		return 0
	}
	return binary.LittleEndian.Uint64(data[8:])
}

// RefuseShortLog returns a corrupt error if a log without other members ends before its mark.
func RefuseShortLog(fsys vfs.FS, node NodeFile, last uint64) error {
	mark := ReadLogMark(fsys, node)
	if mark <= last {
		return nil
	}
	return model.Errorf(model.CodeCorrupt, "open log",
		"log/ has lost acknowledged changes: it ends at entry %d, but had reached %d. "+
			"`tiercel recover --data-dir DIR --yes` restores them from the commit journal and the volumes. "+
			"If other nodes of this cluster still have the log, run `tiercel recover --worker --data-dir DIR --yes` "+
			"instead, and start this node with --join", last, mark)
}
