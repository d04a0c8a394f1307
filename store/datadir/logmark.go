package datadir

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"sync"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// The log mark is the index of the newest entry that a node made durable as the only voter. No other node can tell that
// node when its log loses its end, so the mark is kept apart from the log, with the volumes. It is written after the
// log's fsync and is not synced itself: after a power loss it may be behind the log, but never ahead.
//
// Layout: Raft id (8 bytes), index (8), crc32c (4), little-endian.
const (
	logMarkFile  = files.VolumesDir + "/log-mark"
	logMarkBytes = 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// logMark is the open file of the mark.
type logMark struct {
	mu   sync.Mutex
	file vfs.File
}

// MarkLog records that the log is durable up to index. After an error the mark keeps a lower index, which is safe.
func (d *Dir) MarkLog(raftID, index uint64) (err error) {
	m := &d.mark
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		f, err := d.FS.Open(logMarkFile)
		if errors.Is(err, fs.ErrNotExist) {
			f, err = d.FS.Create(logMarkFile)
		}
		if err != nil {
			return err
		}
		m.file = f
	}
	data := binary.LittleEndian.AppendUint64(make([]byte, 0, logMarkBytes), raftID)
	data = binary.LittleEndian.AppendUint64(data, index)
	_, err = m.file.WriteAt(binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, castagnoli)), 0)
	return err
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
	data, err := vfs.ReadFile(fsys, logMarkFile, logMarkBytes)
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
