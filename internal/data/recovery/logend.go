package recovery

import (
	"errors"
	iofs "io/fs"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// This file reads the Raft log in the data directory of a stopped node. That log consists of snapshots of the catalog
// in snapshots/, and of a write-ahead log of entries in log/. It is usable only if the entries continue the newest
// intact snapshot without a gap.

// LogEnd describes the end of the log of a stopped node.
type LogEnd struct {
	// Conf has the voters and learners after the last entry, including changes that are not known to be committed.
	Conf        *raftpb.ConfState
	Last, Term  uint64    // the index and the term of the last entry, or of the snapshot if no entry follows it
	Committed   uint64    // entries up to this index are known to be committed
	LastWritten time.Time // when the newest command after the snapshot was proposed; zero if that is not known
}

// logChunkBytes limits how much of a log is in memory at a time.
const logChunkBytes = 4 << 20

// ReadLog reads the log of a stopped node to its end, as a start would, but does not build the catalog. op is the
// operation for errors. If readOnly is set, it changes nothing on disk. Otherwise everything that it has read is
// durable afterwards. A takeover needs that, because it records the last index in node.yaml.
//
// Errors: conflict if the log is lost or has no intact snapshot; invalid_argument if it is for a newer program; corrupt
// if it is damaged or has lost its end; unavailable if its files cannot be read, such as for lack of permission.
func ReadLog(op string, fs vfs.FS, node datadir.NodeFile, readOnly bool) (*LogEnd, error) {
	meta, err := startOfLog(op, fs, node)
	if err != nil {
		return nil, err
	}

	end := &LogEnd{Conf: &raftpb.ConfState{}, Term: meta.Term}
	if err := messages.DecodeStored(meta.Conf, end.Conf); err != nil {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"the voters in snapshot %d cannot be read: %w", meta.Index, err)
	}
	// An earlier takeover may have made this node the only voter. No log entry records that, only TakenOverAt in
	// node.yaml. It overrides the members in the snapshot and in all entries up to its index.
	takeover := logconf.Takeover{At: node.TakenOverAt, Self: node.RaftID}
	end.Conf = logconf.Start(end.Conf, meta.Index, takeover)

	bounds, err := eachEntry(fs, readOnly, meta.Index+1, math.MaxUint64, func(entry *messages.LogEntry) (err error) {
		end.Term = entry.Term
		// The time only informs the operator, so an entry without a readable command is no error here.
		if cmd, _ := entry.Command(); cmd.GetProposedUnixMs() != 0 {
			end.LastWritten = time.UnixMilli(cmd.ProposedUnixMs)
		}
		end.Conf, err = logconf.Fold(end.Conf, entry.Index, raftpb.EntryType(entry.Kind), entry.Data, takeover)
		return err
	})
	if err != nil {
		return nil, err
	}
	if bounds.First > meta.Index+1 {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"log/ begins with entry %d but the newest intact snapshot is at %d: a piece is missing. "+wal.DamagedHelp,
			bounds.First, meta.Index)
	}

	// The snapshot is ahead of the entries if the node stopped while it installed one from the leader. A snapshot has
	// only committed entries.
	end.Last = max(bounds.Last, meta.Index)
	end.Committed = max(bounds.State.Commit, meta.Index)

	// A log that has lost its end looks intact. If it has other members, they may have the missing entries. Otherwise
	// acknowledged changes are gone, and the node's log mark is the only evidence: the log is corrupt if it ends before
	// that index.
	if len(end.Conf.Voters)+len(end.Conf.Learners) == 1 {
		return end, datadir.RefuseShortLog(fs, node, end.Last)
	}
	return end, nil
}

// startOfLog describes the snapshot from which a log is read. It returns conflict if the node has no usable log.
func startOfLog(op string, fs vfs.FS, node datadir.NodeFile) (snapshot.Meta, error) {
	whatIsLost, err := datadir.LostLog(fs, node)
	if err != nil {
		return snapshot.Meta{}, err
	}
	if whatIsLost != "" {
		return snapshot.Meta{}, model.Errorf(model.CodeConflict, op,
			"this directory has no usable log: %s. If the cluster is running without this node, `tiercel recover "+
				"--worker` keeps its volumes, and a start with --join rejoins the cluster. If not, take over on "+
				"another voter, or on the standby (role learner in `tiercel workers`), that has a log; if all of "+
				"them lost theirs, `tiercel recover` rebuilds the catalog from the volumes", whatIsLost)
	}

	meta, found, err := newestIntactSnapshot(fs)
	if err != nil {
		return snapshot.Meta{}, err
	}
	if !found {
		return snapshot.Meta{}, model.Errorf(model.CodeConflict, op,
			"this node has no intact copy of the log and its snapshots; take over on the standby (role learner in "+
				"`tiercel workers`) or on a voter. "+
				"If the cluster runs without this node, `tiercel recover --worker` keeps its volumes")
	}
	return meta, nil
}

// newestIntactSnapshot describes the newest snapshot whose checksums and state hash are right. It only hashes the rows,
// so it needs no index for them.
//
// It skips damaged snapshots, but returns an error for one that this user may not read, or whose format this program
// does not support. Such a snapshot may be intact, and a recovery must not replace its log as if it were lost.
func newestIntactSnapshot(fs vfs.FS) (_ snapshot.Meta, found bool, _ error) {
	indexes, _ := snapshot.List(fs) // datadir.LostLog has just listed them, and reported any error
	for _, index := range slices.Backward(indexes) {
		var hasher table.Hasher
		meta, err := snapshot.Load(fs, index, hasher.Add)
		if errors.Is(err, iofs.ErrPermission) || model.ReasonOf(err) == model.ReasonFormat {
			return meta, false, err
		}
		if err == nil && hasher.Matches(meta.StateHash) {
			return meta, true, nil
		}
	}
	return snapshot.Meta{}, false, nil
}

// applyLog applies to a loaded catalog the entries that follow its state, up to the index upTo or the end of the log.
// It changes nothing on disk. beforeApply, if not nil, is called with each entry while the catalog does not have it
// yet.
func (b *base) applyLog(fs vfs.FS, upTo uint64, beforeApply func(*messages.LogEntry)) error {
	const readOnly = true
	_, err := eachEntry(fs, readOnly, b.cat.Applied()+1, upTo, func(entry *messages.LogEntry) error {
		// eachEntry starts later than it was asked to if the log lacks the first entries.
		if next := b.cat.Applied() + 1; entry.Index != next {
			return model.Errorf(model.CodeCorrupt, b.op,
				"log/ begins with entry %d, and the snapshot ends before %d", entry.Index, next)
		}
		if beforeApply != nil {
			beforeApply(entry)
		}
		return b.apply(entry)
	})
	if err != nil {
		return err
	}
	return b.cat.Err()
}

// eachEntry calls visit for those entries from..to, both included, that the write-ahead log has. It stops at the first
// error. It returns the first and last index and the Raft state of the whole log.
func eachEntry(fs vfs.FS, readOnly bool, from, to uint64, visit func(*messages.LogEntry) error) (*wal.Recovery, error) {
	log, bounds, err := wal.Open(fs, wal.Options{ReadOnly: readOnly, Verify: true})
	if err != nil {
		return nil, err
	}
	defer log.Close() // nothing was appended, so an error does not matter

	last := min(to, bounds.Last)
	for next := max(from, bounds.First); next <= last; {
		entries, err := log.Entries(next, last+1, logChunkBytes)
		if err != nil {
			return bounds, err
		}
		for _, e := range entries {
			entry := &messages.LogEntry{Index: e.Index, Term: e.Term, Kind: uint32(e.Kind), Data: e.Data}
			if err := visit(entry); err != nil {
				return bounds, err
			}
		}
		next += uint64(len(entries))
	}
	return bounds, nil
}
