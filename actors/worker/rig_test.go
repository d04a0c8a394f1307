package worker

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// rig is a worker with disks at /a and /b. Its children only report, and the test plays the member and the master.
type rig struct {
	*testing.T
	world   *sim.World
	node    *sim.Node
	last    *messages.WorkerReport
	added   *messages.AddDiskReply
	observe func(*messages.CapacityReport) // runs in a child before each report
	hasSet  map[string]bool                // whether the child at a path has the settings
	devices map[string]string              // by path; "/data" is the data directory
}

type actorFunc func(ctx *runtime.Context, msg any)

func (f actorFunc) Receive(ctx *runtime.Context, msg any) { f(ctx, msg) }

func newRig(t *testing.T) *rig {
	t.Cleanup(sim.DeterministicRand(1))
	r := &rig{T: t, world: sim.NewWorld(1, sim.Options{}), hasSet: map[string]bool{}}
	r.node = r.world.AddNode("n", vfs.NewMemFS(1), 1, r.boot)
	r.mountNew("/a")
	r.mountNew("/b")
	r.run()
	return r
}

func (r *rig) mountNew(path string) { r.node.Mount(path, r.node.NewDisk(vfs.NewMemFS(2))) }

func (r *rig) run() { r.world.Run(8 * time.Second) }

func (r *rig) restart() {
	r.node.Crash(true)
	r.last = nil
	r.node.Restart()
	r.run()
}

func (r *rig) boot(rt runtime.Runtime) error {
	dir, err := datadir.Open(rt.FS(), rand.NewChaCha8([32]byte{}), false)
	require.NoError(r, err)
	cfg := Config{
		State: &State{}, Dir: dir, Mounts: []Mount{{Path: "/a"}, {Path: "/b"}}, Readers: &volume.Disks{},
		DataDir: func() runtime.Actor { return r.child("n", rt.FS(), Opened{}) },
		Disk:    func(o Opened) runtime.Actor { return r.child(o.Disk.ID(), o.Disk.FS, o) },
		Inspect: func(path string) Hardware { return Hardware{Device: r.devices[path]} },
		DirPath: "/data", DirDevice: r.devices["/data"],
	}
	_, err = rt.SpawnRoot(messages.MemberPath, func() runtime.Actor { return actorFunc(r.receive) })
	require.NoError(r, err)
	_, err = rt.SpawnRoot(messages.WorkerPath, func() runtime.Actor {
		w := New(cfg)
		return actorFunc(func(ctx *runtime.Context, msg any) {
			if _, crash := msg.(*messages.Padding); crash {
				ctx.Fail("planned")
			}
			w.Receive(ctx, msg)
		})
	})
	return err
}

func (r *rig) receive(_ *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.WorkerReport:
		r.last = m
	case *messages.AddDiskReply:
		r.added = m
	}
}

func (r *rig) child(id string, fs vfs.FS, o Opened) runtime.Actor {
	r.hasSet[o.Path] = false
	return actorFunc(func(ctx *runtime.Context, msg any) {
		switch msg.(type) {
		case *messages.SettingsChanged:
			r.hasSet[o.Path] = true
		case *actor.Started, struct{}:
			c := &messages.CapacityReport{
				Disk: id, Path: o.Path, Attachment: o.Attachment, AcceptsWrites: true, Missing: fs.Attached() != nil,
			}
			if r.observe != nil && o.Path == "/a" {
				r.observe(c)
			}
			ctx.Send(ctx.Runtime().Local(messages.WorkerPath), &messages.DiskReport{Capacity: c})
			ctx.After(time.Second, struct{}{})
		}
	})
}

func (r *rig) send(msg proto.Message) {
	host := r.node.Runtime().(runtime.Host)
	host.System().Root.RequestWithCustomSender(host.Local(messages.WorkerPath), msg, host.Local(messages.MemberPath))
}

// logged makes a disk's row and its number of volumes known.
func (r *rig) logged(row *messages.DiskRow, volumes uint64) {
	r.send(&messages.WorkerInfo{
		Row:   &messages.WorkerRow{Disks: []*messages.DiskRow{row}},
		Disks: []*messages.DiskInfo{{Row: row, VolumeCount: volumes}},
	})
	r.run()
}

// at returns the report of the disk at a path, or else of a missing one, or nil.
func (r *rig) at(path string) (found *messages.CapacityReport) {
	for _, c := range r.last.Disks {
		if c.Path == path && (found == nil || found.Missing) {
			found = c
		}
	}
	return found
}

func (r *rig) locked(path string) bool {
	lock, err := r.node.DiskAt(path).FS().Lock("LOCK")
	return err != nil || lock.Close() != nil
}
