package worker

import (
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/volume"
)

// Mount is a directory that the operator has given to the node as a disk.
type Mount struct {
	Path          string
	DiskType      string // nvme, ssd or hdd; empty: detect it
	CapacityBytes uint64 // cap on what is used; 0: the whole file system
}

// Hardware is what the operating system knows about a directory. Any field may be empty.
type Hardware struct {
	DiskType   string
	FileSystem string // unique among all machines
	Device     string // equal for the partitions of one device
	Subdir     string // as in disks.Place
	Busy       func() (time.Duration, bool)
}

// Opened is an open disk.
type Opened struct {
	Mount
	Hardware   Hardware
	Disk       *datadir.Disk
	Volumes    *volume.Store
	Device     runtime.Device
	Attachment uint64
}

// Config configures the worker.
type Config struct {
	State   *State
	Dir     *datadir.Dir
	DirPath string
	// DirDevice is the Hardware.Device of the data directory, if that holds volumes.
	DirDevice string
	Mounts    []Mount
	Readers   *volume.Disks
	// DataDir makes the actor of the data directory, and Disk that of any other disk.
	DataDir runtime.Producer
	Disk    func(Opened) runtime.Actor
	// Inspect may block, and may be nil.
	Inspect func(path string) Hardware
	// MountID returns a text that changes when another file system is mounted at a path. It does not access that file
	// system. It may be nil.
	MountID func(path string) string
}

// State is the part of a worker that lasts as long as the process. The zero value is ready for use.
type State struct {
	loaded      bool
	mounts      []*mount
	disks       []*disk   // ascending by id
	closing     []*handle // released, and not closed yet
	attachments uint64
	rows        []*messages.DiskRow
	saving      *job[struct{}] // of node.yaml
	saveAt      time.Time      // the earliest time for the next attempt
	accepted    model.Epoch    // the highest of any content disk

	settings *messages.SettingsChanged
	master   string // its address
	epoch    model.Epoch
	started  atomic.Bool
}

// Started reports whether each path has an open disk, or a known reason why it has none. It stays true, and any
// goroutine may call it.
func (s *State) Started() bool { return s.started.Load() }

// Worker is the actor.
type Worker struct {
	*State
	cfg       Config
	dataDir   *child
	dirReport *messages.CapacityReport
	urgent    bool // a report is due
}

// child is the actor of a disk.
type child struct {
	pid   *actor.PID
	fresh atomic.Bool // it has started or restarted, and lacks the settings
}

// New makes the actor.
func New(cfg Config) *Worker { return &Worker{State: cfg.State, cfg: cfg} }

// Receive handles one message; each case is one line.
func (w *Worker) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		w.onStarted(ctx)
	case *actor.Restarting, *actor.Stopping:
		w.dataDir = nil
	case *messages.SettingsChanged:
		w.onSettings(ctx, m)
	case *messages.MasterReady:
		w.onMasterReady(ctx, m)
	case *messages.DiskReport:
		w.onDiskReport(ctx, m)
	case *messages.AddDisk:
		w.onAddDisk(ctx, m)
	case *messages.CheckAdoptionReply:
		w.onAdoptionChecked(ctx, m)
	case *messages.DisksChanged:
		w.rows = m.Disks
	case *messages.WorkerInfo:
		w.onOwnInfo(m)
	case *runtime.ChildFailed:
		w.onChildFailed(ctx, m)
	case *actor.Terminated:
		w.onTerminated(ctx, m)
	case jobEnded:
		w.reconcile(ctx)
	}
}

func (w *Worker) onStarted(ctx *runtime.Context) {
	w.dataDir = spawn(ctx, string(ctx.Runtime().Node()), w.cfg.DataDir)
	if !w.loaded {
		w.load()
	}
	for _, d := range w.disks {
		d.child = nil // a restart has stopped the children
	}
	w.reconcile(ctx)
}

func spawn(ctx *runtime.Context, id string, produce runtime.Producer, opts ...runtime.SpawnOption) *child {
	c := &child{}
	c.pid = ctx.Spawn("disk/"+id, func() runtime.Actor {
		c.fresh.Store(true)
		return produce()
	}, opts...)
	return c
}

func (w *Worker) onSettings(ctx *runtime.Context, m *messages.SettingsChanged) {
	w.settings = m
	if w.dataDir != nil {
		ctx.Send(w.dataDir.pid, m)
	}
	for _, d := range w.disks {
		if d.child != nil {
			ctx.Send(d.child.pid, m)
		}
	}
}

// reconcile takes all steps that are due. It runs at least with each report of the data directory, so the worker needs
// no timer.
func (w *Worker) reconcile(ctx *runtime.Context) {
	if w.dataDir == nil {
		return // the actor is ending
	}
	w.closeReleased(ctx)
	for _, m := range w.mounts {
		w.advance(ctx, m)
	}
	for _, d := range w.disks {
		w.supervise(ctx, d)
	}
	w.forget()
	w.save(ctx)
	w.report(ctx)
}
