package actors

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/catalog"
	"tiercel/actors/disk"
	"tiercel/actors/gateway"
	"tiercel/actors/history"
	"tiercel/actors/member"
	"tiercel/actors/node"
	"tiercel/actors/raftlog"
	"tiercel/actors/runtime"
	"tiercel/actors/task"
	"tiercel/actors/worker"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/license/signed"
	"tiercel/cluster/logconf"
	"tiercel/cluster/settings"
	"tiercel/cluster/upgrade"
	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/volume"
)

// Options are the settings of one node; DefaultOptions gives the usual ones.
type Options struct {
	Tick               time.Duration // of Raft
	HeartbeatTicks     int
	ElectionTicks      int
	SnapshotEveryBytes int64 // of log between two catalog snapshots
	LogMemoryBytes     int   // of the newest entries of the log in memory
	SnapshotChunkBytes int   // collected and written at a time
	MaxVolumeBytes     uint64
	ReserveBytes       uint64 // of the disk kept free of new content
	CapacityBytes      uint64 // cap on what is used; 0: the whole file system
	FileSystem         string // under the data directory, unique among all machines; empty: not known
	ReportEvery        time.Duration
	DefaultBudget      time.Duration // timeout of a request that sets none
	QueueBytes         int64
	UploadIdle         time.Duration
	VolumesOpen        int    // per tier
	HashEvery          uint64 // entries between two logged state hashes, at least
	ReplicationFactor  uint32
	IdempotencyKeys    uint32 // remembered per tenant
	Worker             *messages.WorkerRow
	HeartbeatInterval  time.Duration        // of a worker to the master; the master's is Tick × HeartbeatTicks
	Join               []string             // rpc addresses to contact for joining
	RandomPort         bool                 // the system chose the rpc port
	AppendTimeout      time.Duration        // primary's timeout for a follower
	BrakeShare         float64              // share of missing workers for the storm brake
	ArchiveEvery       time.Duration        // between two pieces of the commit journal; 0: no archive of the catalog
	CheckpointAfter    int                  // pieces of journal; 0: the default
	HandOverAfter      int                  // heartbeat intervals until a better candidate becomes leader; 0: never
	Failover           bool                 // allows more than one voter
	Settings           *messages.Settings   // of a new cluster
	License            *messages.SetLicense // of a new cluster, verified; nil: none, which is the level free
	LicenseKeys        signed.Keys          // trusted to sign licences
	// Disks are the directories for volumes. If there are none, volumes are in the data directory.
	Disks []worker.Mount
	// DataDir is the absolute path of the data directory, and DataDevice its worker.Hardware.Device. Both may be empty.
	DataDir, DataDevice string
	// InspectDisk and MountID are as in worker.Config.
	InspectDisk func(path string) worker.Hardware
	MountID     func(path string) string
	// Knows and Added are upgrade.Newest and upgrade.Added, except in a simulated upgrade.
	Knows uint32
	Added upgrade.Additions
	// DiskBusy returns the disk's total busy time according to the operating system. It may block. If it is nil or
	// returns false, the write time of the volumes is used instead.
	DiskBusy func() (time.Duration, bool)
	// HeldKeys, if not nil, returns the fingerprints in the node's keyring.
	HeldKeys func() []uint64
	// Left, if not nil, reports whether the sender of a request to the gateway no longer waits for the reply.
	Left func(sender *actor.PID, request uint64) bool
	// TokenFile, if not nil, returns the digest of the node's token file.
	TokenFile func() uint64
	// Notices, if not nil, returns messages about this node for operators, in addition to those from startup.
	Notices func() []*messages.Warning
	// Traffic returns the requests that the node has answered since the last call. Nil: the node keeps no history.
	Traffic func() []*messages.RequestCounts
	// Runner runs the node's blocking code. It may be nil if there is none.
	Runner *task.Runner
	// Tasks run for the life of the node, also before it is admitted to a cluster.
	Tasks []task.Task
	// DriveLink drives a link between clusters until ctx ends. Nil: the node drives no links.
	DriveLink func(ctx context.Context, name string)
	// Mover returns the work of a tier move, a rewrite or the image job; see repair.SpawnMover. Nil: these jobs make no
	// progress.
	Mover Mover
	// StartCall runs the services that nodes call. Nil: the node has none.
	StartCall node.StartCall
	// Announced is called with whether the node can serve, and with the reason if it cannot.
	Announced func(ready bool, reason string)
	// Indexes returns the store of the catalog's index for a new user. Nil: the index is in memory.
	Indexes func() kv.Store
	// CatalogLoaded passes each loaded state machine to the simulator's checkers.
	CatalogLoaded func(cat *rules.Catalog, conf func() *raftpb.ConfState)
}

// DefaultOptions returns the options of a production node.
func DefaultOptions() Options {
	return Options{
		Tick: 50 * time.Millisecond, HeartbeatTicks: 10, ElectionTicks: 45,
		LogMemoryBytes:     32 << 20,
		SnapshotEveryBytes: 64 << 20, SnapshotChunkBytes: 64 << 10, MaxVolumeBytes: 1 << 30, ReserveBytes: 256 << 20,
		ReportEvery: time.Second, DefaultBudget: 30 * time.Second, QueueBytes: 256 << 20, UploadIdle: 2 * time.Minute,
		VolumesOpen: 2, HashEvery: 1024, ReplicationFactor: 2, IdempotencyKeys: 10_000, Worker: &messages.WorkerRow{},
		HeartbeatInterval: 30 * time.Second, Failover: true, AppendTimeout: 1500 * time.Millisecond,
		BrakeShare: 0.3, HandOverAfter: 10, ArchiveEvery: 2 * time.Second, Settings: settings.Defaults(),
		Knows: upgrade.Newest, Added: upgrade.Added,
	}
}

// Start spawns the tree of a node. The runtime's node and incarnation must be
// those of data.
func Start(rt runtime.Runtime, data *Data, opt Options) (*actor.PID, error) {
	t := tree{rt: rt, data: data, opt: opt, boot: 1, metadataOnly: data.metadataOnly(opt.Disks)}
	// The boot id tells this process from another one with the same node id and incarnation, such as one that runs on a
	// cloned data directory. It is never 0.
	if host, ok := rt.(runtime.Host); ok {
		t.boot = host.Rand() | 1
	}
	// Local reads find the volumes of the data directory under the node id, which is also the id of that disk.
	data.Disks.Attach(string(rt.Node()), &volume.Disk{Store: data.Volumes, Progress: rt.DiskProgress})
	return rt.SpawnRoot(messages.NodePath, func() runtime.Actor {
		return node.New(node.Config{
			Early: t.early(), LogUsers: t.logUsers(), Children: append(t.children(), t.history()...),
			LeaveLog: t.data.leaveLog, Master: t.master, StartCall: opt.StartCall,
		})
	})
}

// MemberAt returns the member actor of the node at an rpc address.
func MemberAt(rt runtime.Runtime, address string) *actor.PID {
	return rt.PeerAt(address, messages.MemberPath)
}

// Log returns the log actor of this node.
func Log(rt runtime.Runtime) *actor.PID { return rt.Local(messages.LogPath) }

// tree holds the dependencies of a node's actors.
type tree struct {
	pins gateway.Pins
	rt   runtime.Runtime
	data *Data
	opt  Options
	boot uint64 // random per process
	// metadataOnly is true if the data directory takes no volumes.
	metadataOnly bool
	diskBudget   disk.Budget
	// gatewayStarts orders the sessions of this process, also across restarts of the root. Each ends the previous one.
	gatewayStarts uint64
	// addressWarning is set by the member, and reported by the worker.
	addressWarning atomic.Pointer[messages.Warning]
}

// masterInterval returns the interval of the leader's heartbeats and of the master's announcements.
func (o *Options) masterInterval() time.Duration {
	return time.Duration(o.HeartbeatTicks) * o.Tick
}

// early returns the children that do not wait for the node's admission.
func (t *tree) early() []node.Child {
	children := []node.Child{{Name: "member", Producer: t.member}}
	if len(t.opt.Tasks) > 0 {
		tasks := func() runtime.Actor { return t.opt.Runner.Parent(t.opt.Tasks) }
		children = append(children, node.Child{Name: "task", Producer: tasks})
	}
	return children
}

// spawnLink implements link.SpawnDriver.
func (t *tree) spawnLink(parent *runtime.Context, name string) *actor.PID {
	return t.opt.Runner.Spawn(parent, task.Task{Name: name, Run: func(ctx context.Context, _ env.Env) error {
		t.opt.DriveLink(ctx, name)
		return nil
	}})
}

func (t *tree) member() runtime.Actor {
	return member.New(member.Config{
		Join: t.opt.Join, Worker: t.opt.Worker, MetadataOnly: t.metadataOnly,
		Boot: t.boot, MaxClusterVersion: uint64(t.opt.Knows),
		HeartbeatInterval: t.opt.HeartbeatInterval, MasterInterval: t.opt.masterInterval(),
		Identity: t.data.Dir.Identity, UpdateNode: t.data.Dir.UpdateNode, RaiseVersion: t.data.Dir.RaiseVersion,
		HoldsLog: t.data.holdsLog, Bootstrap: t.data.found, License: t.opt.License.GetLicense(),
		Announced:  t.opt.Announced,
		RandomPort: t.opt.RandomPort, Warn: t.addressWarning.Store,
	})
}

// logUsers returns the children that depend on the node's Raft id. Each start reads it, because LeaveLog changes it.
func (t *tree) logUsers() []node.Child {
	data := t.data
	opt := t.opt
	takeover := func() logconf.Takeover {
		id := data.Dir.Identity()
		return logconf.Takeover{At: id.TakenOverAt, Self: id.RaftID}
	}
	return []node.Child{
		{Name: "catalog", Producer: func() runtime.Actor {
			return catalog.New(catalog.Config{
				ChunkBytes: opt.SnapshotChunkBytes, Direct: &data.Lookups, Indexes: opt.Indexes,
				Loaded: opt.CatalogLoaded, Joined: data.Dir.Identity().Joined, Takeover: takeover(), Knows: opt.Knows,
				Steps: &data.steps,
			})
		}},
		{Name: "log", Producer: func() runtime.Actor {
			return raftlog.New(raftlog.Config{
				RaftID: data.Dir.Identity().RaftID, Takeover: takeover(),
				Tick: opt.Tick, HeartbeatTicks: opt.HeartbeatTicks, ElectionTicks: opt.ElectionTicks,
				SnapshotEveryBytes: opt.SnapshotEveryBytes, OpenWAL: data.openWAL, ReadIndex: data.Lookups.SetReadIndex,
				Published: data.Lookups.Published, Identity: data.Dir.Identity, UpdateNode: data.Dir.UpdateNode,
				MarkLog: data.Dir.MarkLog, MemoryBytes: opt.LogMemoryBytes, Steps: &data.steps,
				CommitMarks: data.Dir, TermStarts: &data.termStarts,
			})
		}},
	}
}

func (t *tree) children() []node.Child {
	data := t.data
	opt := t.opt
	id := data.Dir.Identity() // the fields used here never change
	return []node.Child{
		{Name: "worker", Producer: t.worker},
		{Name: "gateway", Producer: func() runtime.Actor {
			t.gatewayStarts++
			return gateway.New(gateway.Config{
				ShownDirectly: data.Lookups.Shown, Pins: &t.pins, HeldKeys: opt.HeldKeys, Added: opt.Added,
				Left: opt.Left,
				// The number must grow with each start of the process (high bits) and of the actor (low bits).
				Incarnation: id.Incarnation<<20 + t.gatewayStarts, Announced: opt.Announced,
				DefaultBudget: opt.DefaultBudget, QueueBytes: opt.QueueBytes, UploadIdle: opt.UploadIdle,
			})
		}},
	}
}

func (t *tree) history() []node.Child {
	if t.opt.Traffic == nil {
		return nil
	}
	cfg := history.Config{Traffic: t.opt.Traffic}
	return []node.Child{{Name: "history", Producer: func() runtime.Actor { return history.New(cfg) }}}
}

// Catalog returns the catalog actor of a node.
func Catalog(rt runtime.Runtime) *actor.PID { return rt.Local(messages.CatalogPath) }

// notices returns messages about this node for operators.
func (t *tree) notices() (out []*messages.Warning) {
	// Removed means that the master has taken the node out of the log. That is routine, and needs no warning.
	if g := t.data.GaveUp; g != nil && !g.Removed {
		out = append(out, warning.LogGivenUp.Newf("%s", g.Notice()))
	}
	if w := t.addressWarning.Load(); w != nil {
		out = append(out, w)
	}
	if t.opt.Runner != nil {
		out = append(out, t.opt.Runner.Warnings()...)
	}
	if t.opt.Notices != nil {
		out = append(out, t.opt.Notices()...)
	}
	return out
}
