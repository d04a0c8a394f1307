package recovery

import (
	"cmp"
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

// LogEnd describes the end of the log of a stopped node.
type LogEnd struct {
	Conf        *raftpb.ConfState // the members
	Last, Term  uint64
	Committed   uint64    // entries up to here are known to be committed
	LastWritten time.Time // when the newest entry was proposed; zero if not known
}

// logChunk limits how many bytes of a log are in memory at a time.
const logChunk = 4 << 20

// ReadLog reads the log of a stopped node to its end, as a start would. op is the operation for errors. Unless readOnly
// is set, everything that was read is durable afterwards.
//
// Errors: conflict if the log is lost or has no intact snapshot; invalid_argument if it is for a newer program; corrupt
// if it is damaged or has lost its end; unavailable if its files cannot be read, such as for lack of permission.
func ReadLog(op string, fs vfs.FS, node datadir.NodeFile, readOnly bool) (_ *LogEnd, err error) {
	lost, err := datadir.LostLog(fs, node)
	if err != nil {
		return nil, err
	}
	if lost != "" {
		return nil, model.Errorf(model.CodeConflict, op,
			"this directory has no usable log: %s. If the cluster is running without this node, `tiercel recover "+
				"--worker` keeps its volumes, and a start with --join rejoins the cluster. If not, take over on "+
				"another voter, or on the standby (role learner in `tiercel workers`), that has a log; if all of "+
				"them lost theirs, `tiercel recover` rebuilds the catalog from the volumes", lost)
	}
	meta, found, err := newestIntact(fs)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, model.Errorf(model.CodeConflict, op,
			"this node has no intact copy of the log and its snapshots; take over on the standby (role learner in "+
				"`tiercel workers`) or on a voter. "+
				"If the cluster runs without this node, `tiercel recover --worker` keeps its volumes")
	}
	end, snapshot := &LogEnd{Conf: &raftpb.ConfState{}, Term: meta.Term}, meta.Index
	if err := messages.DecodeStored(meta.Conf, end.Conf); err != nil {
		return nil, model.Errorf(model.CodeCorrupt, op, "the voters in snapshot %d cannot be read: %w", snapshot, err)
	}
	before := logconf.Takeover{At: node.TakenOverAt, Self: node.RaftID}
	end.Conf = logconf.Start(end.Conf, snapshot, before)
	rec, err := eachEntry(fs, readOnly, snapshot+1, math.MaxUint64, func(e *messages.LogEntry) (err error) {
		end.Term = e.Term
		if cmd, _ := e.Command(); cmd.GetProposedUnixMs() != 0 {
			end.LastWritten = time.UnixMilli(cmd.ProposedUnixMs)
		}
		end.Conf, err = logconf.Fold(end.Conf, e.Index, raftpb.EntryType(e.Kind), e.Data, before)
		return err
	})
	if err != nil {
		return nil, err
	}
	if rec.First > snapshot+1 {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"log/ begins with entry %d but the newest intact snapshot is at %d: a piece is missing. "+wal.DamagedHelp,
			rec.First, snapshot)
	}
	end.Last, end.Committed = max(rec.Last, snapshot), max(rec.State.Commit, snapshot)
	if len(end.Conf.Voters)+len(end.Conf.Learners) == 1 {
		err = datadir.RefuseShortLog(fs, node, end.Last)
	}
	return end, err
}

// newestIntact describes the newest snapshot whose checksums and state hash are right. It needs no index. The error is
// that of a snapshot that this user may not read.
func newestIntact(fs vfs.FS) (_ snapshot.Meta, found bool, _ error) {
	indexes, _ := snapshot.List(fs)
	for _, index := range slices.Backward(indexes) {
		var rows table.Hasher
		meta, err := snapshot.Load(fs, index, rows.Add)
		if errors.Is(err, iofs.ErrPermission) || model.ReasonOf(err) == model.ReasonFormat {
			return meta, false, err
		}
		if err == nil && rows.Matches(meta.StateHash) {
			return meta, true, nil
		}
	}
	return snapshot.Meta{}, false, nil
}

// applyLog applies the entries of the log after the present state, up to an entry. before, if not nil, is called with
// each entry before it is applied.
func (b *base) applyLog(fs vfs.FS, upTo uint64, before func(*messages.LogEntry)) error {
	_, err := eachEntry(fs, true, b.cat.Applied()+1, upTo, func(e *messages.LogEntry) error {
		if next := b.cat.Applied() + 1; e.Index != next {
			return model.Errorf(model.CodeCorrupt, b.op,
				"log/ begins with entry %d, and the snapshot ends before %d", e.Index, next)
		}
		if before != nil {
			before(e)
		}
		return b.apply(e)
	})
	return cmp.Or(err, b.cat.Err())
}

// eachEntry calls each for the entries from..to in the log of a stopped node, as far as they exist. It returns the
// bounds and the state of that log.
func eachEntry(fs vfs.FS, readOnly bool, from, to uint64, each func(*messages.LogEntry) error) (*wal.Recovery, error) {
	w, rec, err := wal.Open(fs, wal.Options{ReadOnly: readOnly, Verify: true})
	if err != nil {
		return nil, err
	}
	defer w.Close() // nothing was appended
	for at, last := max(from, rec.First), min(to, rec.Last); at <= last && err == nil; {
		var entries []wal.Entry
		entries, err = w.Entries(at, last+1, logChunk)
		for _, e := range entries {
			if err == nil {
				err = each(&messages.LogEntry{Index: e.Index, Term: e.Term, Kind: uint32(e.Kind), Data: e.Data})
			}
		}
		at += uint64(len(entries))
	}
	return rec, err
}
