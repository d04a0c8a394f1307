package actors

import (
	"io"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/catalog"
	"tiercel/actors/worker"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
	"tiercel/store/volume"
	"tiercel/store/wal"
)

// Data is an opened data directory, which holds all durable state of a node.
type Data struct {
	Dir     *datadir.Dir
	Volumes *volume.Store // of the data directory
	// Disks has the volumes of all open disks, including the data directory.
	Disks volume.Disks
	// Worker owns the other disks. Close does not close them, because they may hang; see its Closers.
	Worker worker.State
	// Lookups reads the catalog of the running node.
	Lookups catalog.Direct
	// LogSegmentBytes is the size of one segment of the log; 0: store's default.
	// It may be set before Start.
	LogSegmentBytes int64
	// LogCacheBytes limits the entries that the write-ahead log caches. It is set like LogSegmentBytes.
	LogCacheBytes int
	// GaveUp is set if this start gave up a log that the node may no longer follow.
	GaveUp *recovery.GivenUp

	random     io.Reader
	steps      vfs.Sequences[string]                 // by the path of an actor
	wal        atomic.Pointer[wal.Log]               // opened by the latest start of the log actor
	termStarts atomic.Pointer[[]*messages.TermStart] // nil until the catalog has had a master
}

// firstTerm is the term of a new cluster's first snapshot, at snapshot.FirstIndex.
const firstTerm = 1

// OpenData opens or creates a data directory. A new directory bootstraps a cluster, unless joins is set. Damaged
// volumes cause no error here; the worker reports them later. A directory that has lost its log is refused as corrupt
// and left unchanged. For former, see datadir.Open.
func OpenData(fs vfs.FS, random io.Reader, joins bool, former ...datadir.DiskFile) (*Data, error) {
	return OpenDataWithDisks(fs, nil, random, joins, former...)
}

// OpenDataWithDisks is OpenData for a node that may have other disks. It opens them only to give up a log, and to
// read the log mark of a single node.
func OpenDataWithDisks(
	fs vfs.FS, open recovery.OpenPath, random io.Reader, joins bool, former ...datadir.DiskFile,
) (*Data, error) {
	dir, err := datadir.OpenToStart(fs, random, joins, former...)
	if err != nil {
		return nil, err
	}
	d := &Data{Dir: dir, random: random}
	// An earlier run has marked the log as one that this node must no longer follow. The log is quarantined before any
	// actor can open it, and the node gets a new Raft id.
	if dir.Identity().GaveUpLog != "" {
		d.GaveUp, err = recovery.GiveUpLog(dir, open, random)
	}
	if err == nil {
		// The log mark is an index that the log is known to have reached. The other disks keep copies of it, so a data
		// directory that was rolled back is noticed as a log that has lost its end.
		err = recovery.RaiseLogMark(dir, open)
	}
	if err == nil {
		err = d.prepare()
	}
	if err != nil {
		_ = dir.Close() // report the first error
		return nil, err
	}
	return d, nil
}

func (d *Data) prepare() error {
	snapshots, err := snapshot.List(d.Dir.FS)
	if err != nil {
		return err
	}
	// A joining node starts without a snapshot. It receives the log if it becomes a learner or voter.
	if len(snapshots) == 0 && !d.Dir.Identity().Joined {
		if err := d.firstSnapshot(); err != nil {
			return err
		}
	}
	d.Volumes, _, err = volume.Open(d.Dir.FS, volume.Options{})
	return err
}

// found bootstraps a cluster in the directory of a node that is waiting for one. The change of node.yaml is the commit
// point: if the node crashes after it, the next start writes the first snapshot.
func (d *Data) found(cluster model.ClusterID) error {
	// The data directory is new, but has taken its id from disks that hold the volumes of an existing cluster.
	if id := d.Dir.Identity(); id.Returning() {
		return model.Errorf(model.CodeConflict, "init", "the disks of this node belong to cluster %s; see 'tiercel "+
			"recover --help' to restore it, or erase the disks", id.DisksOf)
	}
	err := d.Dir.UpdateNode(func(n *datadir.NodeFile) {
		if n.ClusterID == "" {
			n.ClusterID = cluster
			n.Joined = false
		}
	})
	// A node that already belongs to another cluster is left unchanged, and that is not an error here.
	if err != nil || d.Dir.Identity().ClusterID != cluster {
		return err
	}
	return d.firstSnapshot()
}

// firstSnapshot writes the empty snapshot that starts a new log. datadir.LostLog has already ruled out a lost log.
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

// holdsLog reports whether this node was ever a member of the log. It reads the disk, because a running node can become
// one.
func (d *Data) holdsLog() (bool, error) {
	snapshots, err := snapshot.List(d.Dir.FS)
	// A node that has bootstrapped its cluster has held the log from the start. One that has joined has a snapshot only
	// if it was sent the log.
	return !d.Dir.Identity().Joined || len(snapshots) > 0, err
}

// openWAL opens the write-ahead log. After a restart of the log actor it first closes the previous instance, whose last
// append may still be running.
func (d *Data) openWAL() (*wal.Log, *wal.Recovery, error) {
	d.closeWAL()
	// Check again, because the log actor may have restarted. Check before wal.Open, which would create a new log and
	// hide the loss from the next start.
	if err := datadir.RefuseLostLog(d.Dir.FS, d.Dir.Identity()); err != nil {
		return nil, nil, err
	}
	w, rec, err := wal.Open(d.Dir.FS, wal.Options{SegmentBytes: d.LogSegmentBytes, CacheBytes: d.LogCacheBytes})
	if err != nil {
		return nil, nil, err
	}
	d.wal.Store(w)
	if rec.Last != 0 || d.Dir.Identity().Joined {
		// A node that joined and has no snapshot has never held the log. If it has a snapshot, it stopped while
		// installing it. The log actor handles both cases.
		return w, rec, nil
	}
	// The log is empty and this node has bootstrapped the cluster, so the log continues after the first snapshot.
	if err := w.Reset(snapshot.FirstIndex, firstTerm); err != nil {
		return nil, nil, err
	}
	rec.First = w.First()
	rec.Last = w.Last()
	rec.State = wal.HardState{Term: firstTerm, Commit: snapshot.FirstIndex}
	return w, rec, nil
}

func (d *Data) closeWAL() {
	if w := d.wal.Swap(nil); w != nil {
		_ = w.Close() // only unacknowledged appends can be affected
	}
}

// leaveLog gives up the log of a running node, whose log and catalog actors are stopped. If it fails after its first
// step, the next start completes it.
func (d *Data) leaveLog() error {
	d.closeWAL()
	if err := d.Dir.UpdateNode(func(n *datadir.NodeFile) { n.GaveUpLog = datadir.RemovedFromLog }); err != nil {
		return err
	}
	d.Lookups.Reset()
	// The other disks (nil) are needed only to keep changes that the cluster's log has replaced. A removal replaces
	// none.
	_, err := recovery.GiveUpLog(d.Dir, nil, d.random)
	return err
}

// Close releases files and the lock.
func (d *Data) Close() error {
	d.closeWAL()
	d.Volumes.Close()
	return d.Dir.Close()
}
