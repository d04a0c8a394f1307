package recovery

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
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
// Errors: conflict if the log is lost or has no intact snapshot; corrupt if it is damaged or has lost its end.
func ReadLog(op string, fs vfs.FS, node datadir.NodeFile, readOnly bool) (_ *LogEnd, err error) {
	lost, err := datadir.LostLog(fs, node)
	if err != nil {
		return nil, err
	}
	if lost != "" {
		return nil, model.Errorf(model.CodeConflict, op,
			"there is no log here to go on with: %s. If the cluster goes on without this node, `tiercel recover "+
				"--worker` keeps its volumes, and a start with --join rejoins the cluster. If not, take over on "+
				"another voter, or on the standby (role learner in `tiercel workers`), whose log is there; if all of "+
				"them lost theirs, `tiercel recover` rebuilds the catalog from the volumes", lost)
	}
	b, err := newestSnapshot(op, fs)
	if err != nil {
		return nil, model.Errorf(model.CodeConflict, op,
			"this node has no intact copy of the log and its snapshots; take over on the standby (role learner in "+
				"`tiercel workers`) or on a voter. "+
				"If the cluster runs without this node, `tiercel recover --worker` keeps its volumes")
	}
	end, snapshot := &LogEnd{Conf: &raftpb.ConfState{}, Term: b.term}, b.from
	if err := proto.Unmarshal(b.conf, end.Conf); err != nil {
		return nil, model.Errorf(model.CodeCorrupt, op, "the voters in snapshot %d cannot be read: %w", snapshot, err)
	}
	before := logconf.Takeover{At: node.TakenOverAt, Self: node.RaftID}
	end.Conf = logconf.Start(end.Conf, snapshot, before)
	w, rec, err := wal.Open(fs, wal.Options{ReadOnly: readOnly})
	if err != nil {
		return nil, err
	}
	defer w.Close() // nothing was appended
	if rec.First > snapshot+1 {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"log/ begins with entry %d but the newest intact snapshot is at %d: a piece is missing. "+wal.DamagedHelp,
			rec.First, snapshot)
	}
	end.Last, end.Committed = max(rec.Last, snapshot), max(rec.State.Commit, snapshot)
	err = readEntries(w, snapshot+1, rec.Last, func(e *wal.Entry) (err error) {
		end.note(e)
		end.Conf, err = logconf.Fold(end.Conf, e.Index, raftpb.EntryType(e.Kind), e.Data, before)
		return err
	})
	if err == nil && len(end.Conf.Voters)+len(end.Conf.Learners) == 1 {
		err = datadir.RefuseShortLog(fs, node, end.Last)
	}
	if err != nil {
		return nil, err
	}
	return end, nil
}

func (e *LogEnd) note(entry *wal.Entry) {
	e.Term = entry.Term
	if at := commandOf(entry).ProposedUnixMs; at != 0 {
		e.LastWritten = time.UnixMilli(at)
	}
}

// commandOf returns the command of an entry, or an empty one if it has none that can be read.
func commandOf(e *wal.Entry) *messages.Command {
	cmd := &messages.Command{}
	if raftpb.EntryType(e.Kind) != raftpb.EntryType_EntryNormal || proto.Unmarshal(e.Data, cmd) != nil {
		return &messages.Command{}
	}
	return cmd
}

// knownCommitted returns the newest entry that the log of a stopped node knows to be committed.
func knownCommitted(fs vfs.FS) (uint64, error) {
	w, rec, err := wal.Open(fs, wal.Options{ReadOnly: true})
	if err != nil {
		return 0, err
	}
	return rec.State.Commit, w.Close()
}
