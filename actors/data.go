package actors

import (
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/recovery"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/volume"
	"tiercel/store/wal"
)

// Data is an opened data directory: what a node remembers.
type Data struct {
	Dir     *datadir.Dir
	Volumes *volume.Store
	// LogSegmentBytes is the size of one segment of the log; 0: store's default.
	// It may be set before Start.
	LogSegmentBytes int64
	// GaveUp is what this start has done with a log that the node may not follow any more; nil: nothing.
	GaveUp *recovery.GivenUp

	wal *wal.Log // of the newest life of the log actor
}

// firstTerm is that of the first snapshot of a founder, at snapshot.FirstIndex.
const firstTerm = 1

// OpenData opens a data directory, or makes a new one: the founder's of a cluster,
// or with joins that of a node which has to be taken in by one. Damaged volumes are
// reported when the worker is asked, not here; they do not stop the others. A directory
// that has lost its log is refused, as corrupt, and stays as it is.
func OpenData(fs vfs.FS, random io.Reader, joins bool) (*Data, error) {
	dir, err := datadir.OpenToStart(fs, random, joins)
	if err != nil {
		return nil, err
	}
	d := &Data{Dir: dir}
	if dir.Identity().GaveUpLog != "" {
		d.GaveUp, err = recovery.GiveUpLog(dir, random)
	}
	if err == nil {
		err = d.prepare()
	}
	if err != nil {
		_ = dir.Close() // the first error is the one to tell
		return nil, err
	}
	return d, nil
}

func (d *Data) prepare() error {
	snapshots, err := snapshot.List(d.Dir.FS)
	if err != nil {
		return err
	}
	// A node that joins begins with nothing: the log comes from the others, if ever.
	if len(snapshots) == 0 && !d.Dir.Identity().Joined {
		if err := d.firstSnapshot(); err != nil {
			return err
		}
	}
	d.Volumes, _, err = volume.Open(d.Dir.FS, volume.Options{})
	return err
}

// found turns the directory of a node that waits for a cluster into that of a founder. The change of node.yaml decides:
// after a crash behind it, the next start writes the first snapshot.
func (d *Data) found(cluster model.ClusterID) error {
	err := d.Dir.UpdateNode(func(n *datadir.NodeFile) {
		if n.ClusterID == "" {
			n.ClusterID, n.Joined = cluster, false
		}
	})
	if err != nil || d.Dir.Identity().ClusterID != cluster {
		return err
	}
	return d.firstSnapshot()
}

// firstSnapshot makes the beginning of a log: datadir.LostLog has said that it is one.
func (d *Data) firstSnapshot() error {
	conf, err := messages.MarshalDeterministic(&raftpb.ConfState{Voters: []uint64{d.Dir.Identity().RaftID}})
	if err != nil {
		return err
	}
	out, err := snapshot.Create(d.Dir.FS, snapshot.Meta{Index: snapshot.FirstIndex, Term: firstTerm, Conf: conf})
	if err != nil {
		return err
	}
	return out.Finish()
}

// holdsLog reports whether this node was ever a member of the log. Asked of the disk:
// a newcomer becomes one while it runs.
func (d *Data) holdsLog() (bool, error) {
	snapshots, err := snapshot.List(d.Dir.FS)
	return !d.Dir.Identity().Joined || len(snapshots) > 0, err
}

// openWAL opens the log, after closing the one of an earlier life of the log
// actor, whose last append may still be under way.
func (d *Data) openWAL() (*wal.Log, *wal.Recovery, error) {
	if d.wal != nil {
		_ = d.wal.Close() // what it had not acknowledged, nobody relies on
		d.wal = nil
	}
	// Again, for a log actor that was restarted; and before a log is begun, or the next
	// start would find one.
	if err := datadir.RefuseLostLog(d.Dir.FS, d.Dir.Identity()); err != nil {
		return nil, nil, err
	}
	w, rec, err := wal.Open(d.Dir.FS, wal.Options{SegmentBytes: d.LogSegmentBytes})
	if err != nil {
		return nil, nil, err
	}
	d.wal = w
	if rec.Last != 0 || d.Dir.Identity().Joined {
		// A node that joined and has no snapshot has never held the log; with one, it was on
		// its way to install it. The log actor goes on from there.
		return w, rec, nil
	}
	if err := w.Reset(snapshot.FirstIndex, firstTerm); err != nil {
		return nil, nil, err
	}
	rec.First, rec.Last = w.First(), w.Last()
	rec.State = wal.HardState{Term: firstTerm, Commit: snapshot.FirstIndex}
	return w, rec, nil
}

// Close releases files and the lock.
func (d *Data) Close() error {
	if d.wal != nil {
		_ = d.wal.Close()
	}
	d.Volumes.Close()
	return d.Dir.Close()
}
