package recovery

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// chunkBytes is the size of the chunks in which a snapshot is written.
const chunkBytes = 1 << 20

// install adds the directories to the report. With Apply it creates a log with the recovered catalog b in the first
// directory, and makes workers of the others. If b is nil, all become workers. The first directory comes last: until
// then no node serves the new generation.
func (s *sources) install(opt Options, b *base) (err error) {
	report := &s.report
	dirs := s.dirs[:len(opt.Dirs)] // the others stand for nodes of which only disks were named
	for i, d := range dirs {
		report.Dirs = append(report.Dirs,
			DirReport{Name: d.name, Node: d.id, Voter: i == 0 && b != nil, Volumes: len(d.states)})
	}
	if !opt.Apply {
		return nil
	}
	s.step("writing the new log")
	for i, d := range slices.Backward(dirs) {
		if report.Dirs[i].Aside, err = d.setLogAside(report.Generation); err != nil {
			return err
		}
		// Only the first directory can have a successor: the recovered catalog has its node as removed, so it becomes
		// the voter under a new node id.
		if d.successor != nil {
			if err := d.becomeSuccessor(); err != nil {
				return fmt.Errorf("%s: %w", d.name, err)
			}
		}
		switch {
		case report.Dirs[i].Voter:
			err = newLog(d.dir, b, report, opt.Random)
		// The operator has asked for a new node id (`tiercel recover --worker --new-id`).
		case opt.NewID:
			err = d.dir.TakeNewID(opt.Random)
		default:
			err = becomeWorker(d.dir, report.Generation, opt.Random)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", d.name, err)
		}
	}
	report.Done = true
	return nil
}

// setLogAside moves the log of a directory to quarantine/, with a text that says what happened. generation is that of
// the recovered catalog, or 0 if there is none.
func (d *source) setLogAside(generation uint64) (string, error) {
	happened := fmt.Sprintf("The catalog of cluster %s was recovered at generation %d.", d.node.ClusterID, generation)
	if generation == 0 {
		generation = d.node.Generation
		happened = fmt.Sprintf("This node of cluster %s, at generation %d, was made a worker by "+
			"`tiercel recover --worker`, under a new Raft id.", d.node.ClusterID, generation)
		if met := d.node.SupersededBy; met != 0 {
			happened += fmt.Sprintf("\nIt had met generation %d of its cluster, which continues without it.", met)
		}
	}
	return d.dir.SetLogAside(fmt.Sprintf("recovered-%d-%016x", generation, d.node.RaftID), fmt.Sprintf(
		"%s\nThis directory holds the log and the snapshots of %s as they were; they may hold writes that\n"+
			"the cluster does not have. Nothing here is used or deleted.", happened, d.node.NodeID))
}

// becomeSuccessor gives the directory its new id. The certificate goes first, because it names the old one.
func (d *source) becomeSuccessor() error {
	if err := d.dir.DropCertificate(); err != nil {
		return err
	}
	return d.dir.UpdateNode(func(n *datadir.NodeFile) { *n = *d.successor })
}

// becomeWorker turns a directory into that of a node without a log. It keeps its node id and its volumes, and joins the
// recovered cluster when it finds it.
func becomeWorker(dir *datadir.Dir, generation uint64, random io.Reader) error {
	raftID, err := datadir.NewRaftID(random)
	if err != nil {
		return err
	}
	return dir.UpdateNode(func(n *datadir.NodeFile) {
		forgetLog(n, raftID)
		n.Joined = true // or it would bootstrap a separate cluster when it starts without a log
		n.HeldLog = false
		n.Fork = ""
		n.Generation = max(n.Generation, generation)
	})
}

// forgetLog gives a node a new Raft id, and clears all that described its old log: takeovers, restored disks, and
// reasons not to start on it.
func forgetLog(n *datadir.NodeFile, raftID uint64) {
	n.RaftID = raftID
	n.SupersededBy = 0
	n.TakenOverAt = 0
	n.Superseded = nil
	n.Abandoned = false
	n.RestoredDisk = ""
	n.GaveUpLog = ""
	n.ReplacedFrom = 0
	n.WithoutLogAt = 0
	// With a new Raft id the node has no forgotten votes, and its volumes are compared with those of others. So it may
	// start again, even if it was refused as an old copy.
	n.Incarnation = max(n.Incarnation, n.StaleAt)
	n.StaleAt = 0
}

// newLog writes a snapshot, a log that continues after it, and the new node.yaml. Until node.yaml is written, the
// recovery can be repeated.
func newLog(dir *datadir.Dir, b *base, report *Report, random io.Reader) error {
	raftID, err := datadir.NewRaftID(random)
	if err != nil {
		return err
	}
	// After a backup, the first start replaces the CA (see retireAuthorities), so the old certificate must not be used.
	if report.Backup {
		if err := dir.DropCertificate(); err != nil {
			return err
		}
	}
	// The cluster has a managed CA, so the directory is marked as secure even if it is new and has no certificate.
	if len(b.authorities()) > 0 {
		if err := dir.MarkSecure(); err != nil {
			return err
		}
	}
	index := b.cat.Applied()
	// b.term is the highest term that the recovery has applied, so the new log begins in a later one.
	term := b.term + 1
	if err := writeSnapshot(dir.FS, b, raftID, term); err != nil {
		return err
	}
	w, _, err := wal.Open(dir.FS, wal.Options{})
	if err != nil {
		return err
	}
	if err = w.Reset(index, term); err == nil {
		err = w.Append(&wal.HardState{Term: term, Commit: index}, nil, true)
	}
	closeErr := w.Close()
	if err = cmp.Or(err, closeErr); err != nil {
		return err
	}
	return dir.UpdateNode(func(n *datadir.NodeFile) {
		forgetLog(n, raftID)
		n.ClusterID = report.ClusterID
		n.Generation = report.Generation
		n.Fork = report.Fork
		n.Joined = false // it has bootstrapped the new log
		n.HeldLog = true // keeps it from voting under this Raft id if that log is lost, too
		n.Peers = nil    // an operator brings the other nodes to the new generation (recoverCatalog in cluster/catalog)
	})
}

func writeSnapshot(fs vfs.FS, b *base, raftID, term uint64) error {
	conf, err := messages.MarshalDeterministic(&raftpb.ConfState{Voters: []uint64{raftID}})
	if err != nil {
		return err
	}
	meta := snapshot.Meta{
		Index: b.cat.Applied(), Term: term, Conf: conf, StateHash: b.cat.StateHash(),
		ClusterVersion: b.cat.Cluster().GetClusterVersion(),
	}
	if err := b.cat.Err(); err != nil {
		return err
	}
	out, err := snapshot.Create(fs, meta)
	if err != nil {
		return err
	}
	walk := kv.Walk{View: b.index.Snapshot()}
	defer walk.Close()
	for pairs := walk.Next(chunkBytes); pairs != nil && err == nil; pairs = walk.Next(chunkBytes) {
		err = out.WriteChunk(pairs)
	}
	if err == nil {
		err = out.Finish()
	}
	if err != nil {
		return model.Errorf(model.CodeOf(err), b.op, "the catalog cannot be written: %w (%w)", err, out.Abort())
	}
	_, err = snapshot.Verify(fs, meta.Index)
	return err
}
