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
// Layout: Raft id (8 bytes), index (8), crc32c (4), little-endian.
const logMarkFile = files.VolumesDir + "/log-mark"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// LogMark says that the log with a Raft id is durable up to an index. The zero value says nothing.
type LogMark struct{ RaftID, Index uint64 }

// writeMark writes numbers and their checksum.
func writeMark(f vfs.File, numbers ...uint64) error {
	data := make([]byte, 0, 8*len(numbers)+crc32.Size)
	for _, n := range numbers {
		data = binary.LittleEndian.AppendUint64(data, n)
	}
	_, err := f.WriteAt(binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, castagnoli)), 0)
	return err
}

// CopyTo writes the mark to a disk or a data directory, without a sync.
func (m LogMark) CopyTo(fsys vfs.FS) error { return copyMark(fsys, logMarkFile, m.RaftID, m.Index) }

func copyMark(fsys vfs.FS, name string, numbers ...uint64) error {
	f, err := openMark(fsys, name)
	if err != nil {
		return err
	}
	return errors.Join(writeMark(f, numbers...), f.Close())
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
	commit atomic.Pointer[CommitMark]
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
	return writeMark(m.file, raftID, index)
}

// LogMark returns the argument of the last MarkLog. It does not block.
func (d *Dir) LogMark() LogMark {
	if mark := d.mark.newest.Load(); mark != nil {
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
func ReadLogMark(fsys vfs.FS, node NodeFile) uint64 {
	var m LogMark
	readMark(fsys, logMarkFile, &m.RaftID, &m.Index)
	// The mark of another Raft id belongs to a log that the node has given up, and says nothing about the current one.
	if m.RaftID != node.RaftID {
		return 0
	}
	return m.Index
}

// readMark reads what writeMark has written. It leaves the numbers unchanged if the file is missing or damaged, which
// it may be after a power loss.
func readMark(fsys vfs.FS, name string, numbers ...*uint64) {
	end := 8 * len(numbers)
	data, err := vfs.ReadFile(fsys, name, int64(end+crc32.Size))
	if err != nil || len(data) != end+crc32.Size ||
		binary.LittleEndian.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return
	}
	for i, n := range numbers {
		*n = binary.LittleEndian.Uint64(data[8*i:])
	}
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
