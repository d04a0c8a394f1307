package live

import (
	"sync/atomic"

	"tiercel/actors/runtime"
	"tiercel/store/vfs"
)

// device implements runtime.Device.
type device struct {
	node   *Node
	path   string
	slots  chan struct{}
	opened atomic.Pointer[vfs.DirFS]
}

// Device implements runtime.Runtime.
func (n *Node) Device(path string) runtime.Device {
	return &device{node: n, path: path, slots: make(chan struct{}, maxDeviceOffloads)}
}

// Open implements runtime.Device.
func (d *device) Open() (vfs.FS, error) {
	fs, err := vfs.OpenDirFS(d.path)
	if err != nil {
		return nil, err
	}
	d.opened.Store(fs)
	return fs, nil
}

// Progress implements runtime.Device.
func (d *device) Progress() vfs.Progress {
	if fs := d.opened.Load(); fs != nil {
		return fs.Progress()
	}
	return vfs.Progress{}
}

// Offload implements runtime.Device. Stop does not wait for the work, because the disk may hang.
func (d *device) Offload(work func() any, done func(any, *runtime.WorkPanic)) {
	d.node.dispatch.Schedule(func() {
		d.slots <- struct{}{}
		defer func() { <-d.slots }()
		done(runtime.RunWork(work))
	})
}
