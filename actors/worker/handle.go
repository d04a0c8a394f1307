package worker

import (
	"errors"
	"slices"
	"sync/atomic"

	"tiercel/actors/runtime"
	"tiercel/cluster/disks"
	"tiercel/cluster/model"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// maxOpenFiles limits the read handles of one disk.
const maxOpenFiles = 256

// job is blocking work whose result is not lost if the actor restarts. Read the result only after ended is true.
type job[T any] struct {
	ended  atomic.Bool
	result T
	err    error
}

type jobEnded struct{}

func startJob[T any](ctx *runtime.Context, device runtime.Device, work func() (T, error)) *job[T] {
	j := &job[T]{}
	deliver := ctx.Callback()
	device.Offload(func() any {
		j.result, j.err = work()
		return nil
	}, func(_ any, failure *runtime.WorkPanic) {
		if failure != nil {
			j.err = failure
		}
		j.ended.Store(true)
		deliver(jobEnded{}, nil)
	})
	return j
}

// handle is one use of a path: a device, and the files that were opened on it. It counts the work in progress, because
// a disk must not be opened again while work of a stopped actor can still change it.
type handle struct {
	runtime.Device
	id       string // of the disk, from the time that it is being opened
	mountID  string
	pending  atomic.Int64
	released atomic.Bool
	closed   *job[struct{}]

	// The jobs set these.
	fs       vfs.FS
	hardware Hardware
	disk     *datadir.Disk
	volumes  *volume.Store
}

// Offload implements runtime.Device. After the release, it drops the work that has not begun.
func (h *handle) Offload(work func() any, done func(any, *runtime.WorkPanic)) {
	h.pending.Add(1)
	dropped := false
	h.Device.Offload(func() any {
		defer h.pending.Add(-1)
		if dropped = h.released.Load(); dropped {
			return nil
		}
		return work()
	}, func(result any, failure *runtime.WorkPanic) {
		if !dropped {
			done(result, failure)
		}
	})
}

// examine opens the directory and reads it. It blocks. The mount and the hardware are looked up by path, so it ends by
// checking that the path still leads to the directory that it has opened. Otherwise they might describe another disk.
func (h *handle) examine(path string, inspect func(string) Hardware) (found disks.Found, err error) {
	if h.fs, err = h.Open(); err != nil {
		return found, err
	}
	content, err := datadir.ExamineDisk(h.fs)
	if err != nil {
		return found, err
	}
	mount, err := h.fs.Mount()
	if err != nil {
		return found, err
	}
	h.hardware.Device = mount.Device
	if inspect != nil {
		h.hardware = inspect(path)
	}
	found = disks.Found{
		Path: path, Foreign: content.Foreign, Place: disks.Place{MountPoint: mount.Point, Subdir: h.hardware.Subdir},
	}
	if f := content.Disk; f != nil {
		found.Label = disks.Label{Cluster: f.ClusterID, Node: f.NodeID, Disk: f.DiskID, Incarnation: f.Incarnation}
	}
	return found, h.fs.Attached() // the place was looked up by path
}

// open locks, formats or adopts the examined directory, and opens its volumes. It blocks. found is the id that the
// examination has read. Unless mustWrite is set, it also opens a disk that cannot be written, so that its content can
// be saved.
func (h *handle) open(dir *datadir.Dir, action disks.Action, found string, mustWrite bool) (err error) {
	switch action {
	case disks.Format:
		h.disk, err = dir.FormatDisk(h.fs, h.id)
	case disks.Adopt:
		h.disk, err = dir.AdoptDisk(h.fs, found, h.id)
	default:
		h.disk, err = dir.OpenDisk(h.fs)
	}
	if err != nil {
		return err
	}
	// The directory no longer has the disk that was examined.
	if h.disk.ID() != h.id {
		return vfs.ErrDetached
	}
	// Prepare is the first write to a disk that is attached. Its failure counts only with mustWrite, and not even then
	// if the disk is merely full, which has the code CodeClusterFull.
	if err := h.disk.Prepare(); err != nil && mustWrite && model.CodeOf(err) != model.CodeClusterFull {
		return err
	}
	h.volumes, _, err = volume.Open(h.fs, volume.Options{MaxOpenFiles: maxOpenFiles})
	return err
}

// close closes all files. It blocks.
func (h *handle) close() (err error) {
	if h.volumes != nil {
		err = h.volumes.Close()
	}
	if h.fs != nil {
		err = errors.Join(err, h.fs.Close())
	}
	if h.disk != nil {
		err = errors.Join(err, h.disk.Close())
	}
	return err
}

// discard closes a handle as soon as its work has ended.
func (w *Worker) discard(ctx *runtime.Context, h *handle) {
	h.released.Store(true)
	w.closing = append(w.closing, h)
	w.closeReleased(ctx)
}

// closeReleased ignores errors: acknowledged content is durable, and a failed disk has been reported.
func (w *Worker) closeReleased(ctx *runtime.Context) {
	for _, h := range w.closing {
		if h.closed == nil && h.pending.Load() == 0 {
			h.closed = startJob(ctx, h.Device, func() (struct{}, error) { return struct{}{}, h.close() })
		}
	}
	w.closing = slices.DeleteFunc(w.closing, func(h *handle) bool { return h.closed != nil && h.closed.ended.Load() })
}

// Closers returns a function for each disk or directory that is open. It closes the files and returns true, or returns
// false while work is in progress. It blocks if the disk hangs. The actor must have stopped.
func (s *State) Closers() (closers []func() (bool, error)) {
	handles := slices.Clone(s.closing)
	for _, m := range s.mounts {
		handles = append(handles, m.handle)
	}
	for _, h := range handles {
		// closed is set once a job has begun to close the handle.
		if h == nil || h.closed != nil {
			continue
		}
		h.released.Store(true)
		closers = append(closers, func() (bool, error) {
			if h.pending.Load() > 0 {
				return false, nil
			}
			return true, h.close()
		})
	}
	return closers
}
