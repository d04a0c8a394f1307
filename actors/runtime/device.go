package runtime

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// Device is the disk at one path of the host. It has its own queue of blocking work, so that a disk that hangs delays
// no other.
type Device interface {
	// Open returns the file system that is at the path now. It creates nothing. It may block, so call it in OffloadTo.
	Open() (vfs.FS, error)
	// Progress says when the disk last completed work, by the clock of Runtime.Now. It never blocks.
	Progress() vfs.Progress
	// Offload is Host.Offload in the queue of this disk.
	Offload(work func() any, done func(result any, failure *WorkPanic))
}

// DataDevice returns the device of the data directory, which shares its queue with Context.Offload.
func DataDevice(rt Runtime) Device { return dataDevice{rt.(Host)} }

type dataDevice struct{ Host }

// Open implements Device.
func (d dataDevice) Open() (vfs.FS, error) { return d.FS(), nil }

// Progress implements Device.
func (d dataDevice) Progress() vfs.Progress { return d.DiskProgress() }

// OffloadTo is Offload for work that may block on a device.
func (c *Context) OffloadTo(d Device, work func() any) { d.Offload(work, c.Callback()) }

// Locator is the part of a Runtime that finds actors.
type Locator interface {
	Peer(node model.NodeID, path string) *actor.PID
}

// DiskActor returns the actor of a disk of any node.
func DiskActor(rt Locator, disk string) *actor.PID {
	return rt.Peer(model.NodeID(messages.NodeOf(disk)), messages.DiskPath(disk))
}

// VolumeActor returns the actor of an open volume on a disk of any node.
func VolumeActor(rt Locator, disk string, volume, generation uint64) *actor.PID {
	return rt.Peer(model.NodeID(messages.NodeOf(disk)), messages.VolumePath(disk, volume, generation))
}
