package worker

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// Mount is a directory that the operator has given to the node as a disk.
type Mount struct {
	Path          string
	DiskType      string // nvme, ssd or hdd; empty: detect it
	CapacityBytes uint64 // cap on what is used; 0: the whole file system
}

// Config configures the worker.
type Config struct {
	// DataDir makes the actor of the data directory.
	DataDir runtime.Producer
}

// Worker is the actor.
type Worker struct {
	cfg     Config
	dataDir *actor.PID
}

// New makes the actor.
func New(cfg Config) *Worker { return &Worker{cfg: cfg} }

// Receive handles one message.
func (w *Worker) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		w.dataDir = ctx.Spawn("disk/"+string(ctx.Runtime().Node()), w.cfg.DataDir)
	case *messages.SettingsChanged:
		ctx.Send(w.dataDir, m)
	case *messages.DiskReport:
		report := &messages.WorkerReport{DataDir: m.Capacity}
		if m.Master != "" {
			ctx.Send(actor.NewPID(m.Master, messages.CoordinatorPath), report)
		}
		ctx.Send(ctx.Runtime().Local(messages.MemberPath), report)
	}
}
