package worker

import (
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// Mount is a directory that the operator has given to the node as a disk.
type Mount struct {
	Path          string
	DiskType      string // nvme, ssd or hdd; empty: detect it
	CapacityBytes uint64 // the most that the node uses; 0: the whole file system
}

// Hardware is what the operating system knows about a directory. Any field may be empty.
type Hardware struct {
	DiskType   string // nvme, ssd or hdd
	FileSystem string // identifies the file system among all machines, so that shared capacity is counted once
	Device     string // identifies the physical device; equal for its partitions
	// Subdir is the path of the directory from the root of its file system. In a container, only this shows that the
	// host has bound a bare mount point in place of the disk.
	Subdir string
	// Busy returns for how long the device has been busy in total, or false if that is not known. It may block.
	Busy func() (time.Duration, bool)
}

// Opened is what the actor of a disk gets from the worker. The worker owns all of it, and closes it after the release.
type Opened struct {
	Mount
	Hardware Hardware
	Disk     *datadir.Disk  // the locked directory and its disk.yaml
	Volumes  *volume.Store  // the volume files in it
	Device   runtime.Device // runs all blocking work on this disk
	// Attachment differs each time that a disk is opened. The actor puts it into its reports, so that a late report
	// from an earlier use of the disk is ignored.
	Attachment uint64
}

// Config configures the worker.
type Config struct {
	State   *State       // the same for each restart of the actor
	Dir     *datadir.Dir // the node's data directory, which has node.yaml
	DirPath string       // its path, which no disk may overlap
	// DirDevice is the Hardware.Device of the data directory, if that holds volumes. The worker warns if a disk shares
	// it.
	DirDevice string
	Mounts    []Mount // the paths given with --disk
	// Readers is where code outside the actors finds the local volumes. The worker attaches each disk while it is in
	// use.
	Readers *volume.Disks

	// DataDir makes the actor of the data directory, and Disk that of any other disk.
	DataDir runtime.Producer
	Disk    func(Opened) runtime.Actor

	// CheckDisk returns why a disk of this node must not be opened now, or nil. It may block, and may be nil.
	CheckDisk func(vfs.FS) error
	// MayCheckDisks reports whether CheckDisk can decide yet. It must not block, and may be nil.
	MayCheckDisks func() bool
	// Inspect returns what the operating system knows about a path. It may block, and may be nil.
	Inspect func(path string) Hardware
	// MountID returns a text that changes when another file system is mounted at a path. It must not access that file
	// system, because the worker uses it to notice the replacement of a disk that hangs. It may be nil.
	MountID func(path string) string
}

// State is the part of a worker that lasts as long as the process, because files stay open and blocking jobs continue
// when the actor restarts. Only the actor changes it. The zero value is ready for use.
type State struct {
	loaded      bool                // mounts and disks have been read from node.yaml and the configuration
	mounts      []*mount            // the paths that the node knows
	disks       []*disk             // the disks that it knows, open or not, ascending by id
	closing     []*handle           // uses of a path that have ended, but whose files are not closed yet
	attachments uint64              // how often a disk was opened; the source of Opened.Attachment
	rows        []*messages.DiskRow // what the log says about this node's disks, as last heard from the master

	// node.yaml; see save.
	nodeFileWrite *job[struct{}] // the write in flight, or nil
	retrySaveAt   time.Time      // after a failed write, the earliest time for the next
	diskEpoch     model.Epoch    // the highest epoch that any disk other than the data directory has reported

	settings    *messages.SettingsChanged // the newest, for children that start later; nil before the first
	master      string                    // the address to which reports go; empty until a master is known
	masterEpoch model.Epoch
	started     atomic.Bool // see Started
}

// Started reports whether each path has an open disk, or a known reason why it has none. It stays true, and any
// goroutine may call it.
func (s *State) Started() bool { return s.started.Load() }

// Worker is the actor. Its fields other than State are lost in a restart.
type Worker struct {
	*State
	cfg           Config
	dataDir       *child                   // nil while the worker is stopping or restarting
	dataDirReport *messages.CapacityReport // the newest; nil before the first
	reportDue     bool                     // the next reconcile sends a WorkerReport
}

// child is the actor of a disk, or of the data directory.
type child struct {
	pid *actor.PID
	// needsSettings is set when the child starts or restarts. The worker is not told of a restart, so it checks this
	// flag with each report of the child, and then sends the settings. It is atomic because the child's goroutine sets
	// it.
	needsSettings atomic.Bool
}

// New returns a worker that continues with cfg.State.
func New(cfg Config) *Worker { return &Worker{State: cfg.State, cfg: cfg} }

// Receive implements runtime.Actor.
func (w *Worker) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		w.onStarted(ctx)
	case *actor.Restarting, *actor.Stopping:
		w.dataDir = nil // disables reconcile

	// From the cluster. New rows take effect with the next reconcile.
	case *messages.SettingsChanged:
		w.onSettings(ctx, m)
	case *messages.MasterReady:
		w.onMasterReady(ctx, m)
	case *messages.DisksChanged:
		w.rows = m.Disks
	case *messages.WorkerInfo: // the rows, too, and which failed or draining disks have no volume left
		w.onOwnInfo(m)
	case *messages.AddDisk:
		w.onAddDisk(ctx, m)
	case *messages.CheckAdoptionReply:
		w.onAdoptionChecked(ctx, m)

	// From children and jobs.
	case *messages.DiskReport:
		w.onDiskReport(ctx, m)
	case *runtime.ChildFailed:
		w.onChildFailed(ctx, m)
	case *actor.Terminated:
		w.onTerminated(ctx, m)
	case jobEnded: // only a signal; the result is in the job, where a restart cannot lose it
		w.reconcile(ctx)
	}
}

// onStarted runs at the start of the process, and after each restart of the actor.
func (w *Worker) onStarted(ctx *runtime.Context) {
	// The data directory is always open, and its disk id is the id of the node.
	w.dataDir = spawn(ctx, string(ctx.Runtime().Node()), w.cfg.DataDir)
	if !w.loaded {
		w.load()
	}

	// A restart has stopped the children, but their disks are still open. reconcile gives each open disk without a
	// child a new one.
	for _, d := range w.disks {
		d.child = nil
	}
	w.reconcile(ctx)
}

// spawn starts the actor of a disk.
func spawn(ctx *runtime.Context, diskID string, produce runtime.Producer, opts ...runtime.SpawnOption) *child {
	c := &child{}
	c.pid = ctx.Spawn("disk/"+diskID, func() runtime.Actor { // called again for each restart of the child
		c.needsSettings.Store(true)
		return produce()
	}, opts...)
	return c
}

// onSettings passes new cluster settings to the running children, and keeps them for those that start later.
func (w *Worker) onSettings(ctx *runtime.Context, settings *messages.SettingsChanged) {
	w.settings = settings
	if w.dataDir != nil {
		ctx.Send(w.dataDir.pid, settings)
	}
	for _, d := range w.disks {
		if d.child != nil {
			ctx.Send(d.child.pid, settings)
		}
	}
}

// reconcile takes all steps that are due. It never blocks, and it is harmless to call it too often. It runs at least
// with each periodic report of the data directory, so the worker needs no timer.
func (w *Worker) reconcile(ctx *runtime.Context) {
	// While the worker stops or restarts, it still receives Terminated from its children. It must not replace them.
	if w.dataDir == nil {
		return
	}

	// Old uses are closed first, because a disk cannot be opened again while it has one.
	w.closeReleased(ctx)

	// The mounts examine and open directories. The disks then get their actors, or are released. A disk that needs a
	// new entry for its mount gets its actor only in a later call, after save has stored that entry.
	for _, m := range w.mounts {
		w.advanceMount(ctx, m)
	}
	for _, d := range w.disks {
		w.superviseDisk(ctx, d)
	}

	// node.yaml and the master get the result, without the disks and paths that are no longer needed.
	w.forget()
	w.save(ctx)
	w.report(ctx)
}
