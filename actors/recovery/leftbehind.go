package recovery

import (
	"fmt"
	"math"
	"slices"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/volume"
	"tiercel/store/wal"
)

// Left counts the content that exists only on the members that a takeover leaves behind. It is computed from this
// node's catalog and copies.
type Left struct {
	Volumes int    `json:"volumes"`
	Bytes   uint64 `json:"bytes_in_use"`
	Files   int64  `json:"files"` // files of tenants that would be lost in part or completely
}

// LeftBehind returns the content that a takeover on this stopped node would lose with the members in gone. self and
// gone are Raft ids. It reads the log to its end and changes nothing.
func LeftBehind(op string, fs vfs.FS, self uint64, gone []uint64) (*Left, error) {
	b, err := newestSnapshot(op, fs)
	if err == nil {
		err = b.applyLog(fs, math.MaxUint64, nil) // also the entries that are not known to be committed
	}
	if err != nil {
		return nil, err
	}
	here := func(row *messages.VolumeRow) uint64 {
		return volume.Size(fs, model.Tier(row.Tier), model.VolumeID(row.Id))
	}
	return leftBehind(b.cat, self, here, gone), nil
}

// newestSnapshot returns the newest intact snapshot.
func newestSnapshot(op string, fs vfs.FS) (*base, error) {
	indexes, err := snapshot.List(fs)
	if err != nil {
		return nil, err
	}
	err = model.Errorf(model.CodeCorrupt, op, "there is no snapshot")
	var b *base
	for _, index := range slices.Backward(indexes) {
		b, err = loadFrom(op, fmt.Sprintf("snapshot %d", index),
			func(add func([]kv.Pair) error) (snapshot.Meta, error) {
				return snapshot.Load(fs, index, add)
			})
		if err == nil {
			return b, nil
		}
	}
	return nil, err
}

// applyLog applies the entries of the log after the present state, up to an entry. before, if not nil, is called with
// each command before it is applied.
func (b *base) applyLog(fs vfs.FS, upTo uint64, before func(*messages.Command)) error {
	err := eachEntry(fs, b.cat.Applied()+1, upTo, func(e *wal.Entry) error {
		if next := b.cat.Applied() + 1; e.Index != next {
			return model.Errorf(model.CodeCorrupt, b.op,
				"log/ begins with entry %d, and the snapshot ends before %d", e.Index, next)
		}
		if before != nil {
			before(commandOf(e))
		}
		return b.apply(&messages.LogEntry{Index: e.Index, Term: e.Term, Kind: uint32(e.Kind), Data: e.Data})
	})
	if err != nil {
		return err
	}
	return b.cat.Err()
}

// eachEntry calls each for the entries from..to in the log of a stopped node, as far as they exist.
func eachEntry(fs vfs.FS, from, to uint64, each func(*wal.Entry) error) error {
	w, rec, err := wal.Open(fs, wal.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer w.Close() // nothing was appended
	return readEntries(w, max(from, rec.First), min(rec.Last, to), each)
}

// readEntries calls each with the entries from first to last.
func readEntries(w *wal.Log, first, last uint64, each func(*wal.Entry) error) error {
	for at := first; at <= last; {
		entries, err := w.Entries(at, last+1, logChunk)
		if err != nil {
			return err
		}
		for i := range entries {
			if err := each(&entries[i]); err != nil {
				return err
			}
		}
		at += uint64(len(entries))
	}
	return nil
}

// leftBehind adds up what is left behind. Nodes are known by their Raft ids, as when the take-over is applied. here
// returns how long this node's copy of a volume is: after its disk was restored, or while it catches up, the copy is
// shorter than the catalog says. Copies on other nodes that stay count as complete.
func leftBehind(cat *catalog.Catalog, raftID uint64, here func(*messages.VolumeRow) uint64, gone []uint64) *Left {
	self, lost := "", make(map[string]bool)
	nodes, rows := cat.Workers()
	for i, node := range nodes {
		lost[node] = rows[i].RaftId != 0 && slices.Contains(gone, rows[i].RaftId)
		if rows[i].RaftId == raftID {
			self = node
		}
	}
	held, short := make(map[uint64]uint64), make(map[uint64]bool)
	for _, row := range cat.Volumes() {
		elsewhere := func(m *messages.VolumeMember) bool { return m.Node != self && !lost[m.Node] }
		if row.State == messages.VolumeState_RETIRING || row.LiveBytes <= 0 || len(row.Members) == 0 ||
			slices.ContainsFunc(row.Members, elsewhere) {
			continue
		}
		if row.MemberOn(self) != nil {
			held[row.Id] = here(row)
		}
		if held[row.Id] < max(row.CommittedEnd, row.SealedEnd) {
			short[row.Id] = true
		}
	}
	left, volumes := &Left{}, make(map[uint64]bool)
	eachBeyond(cat, short, held, func(n *messages.NamedExtent, newFile bool) {
		volumes[n.Extent.Volume] = true
		left.Bytes += n.Extent.RecordBytes
		if newFile {
			left.Files++
		}
	})
	left.Volumes = len(volumes)
	return left
}
