package serve

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"tiercel/actors"
	"tiercel/actors/worker"
	"tiercel/cluster/disks"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/node/config"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

const (
	examineTimeout  = 20 * time.Second // long enough for a hard disk to spin up
	registerTimeout = 5 * time.Second
	closeTimeout    = 3 * time.Second
)

var errHangs = errors.New("it does not respond")

// onEachDisk calls work n times in parallel, and returns the errors. A call that has not returned in time is left
// running, and its error is errHangs.
func onEachDisk(
	ctx context.Context, e env.Env, n int, timeout time.Duration, work func(context.Context, int) error,
) []error {
	ctx, cancel := e.Timeout(ctx, timeout)
	defer cancel()
	errs := make([]error, n)
	env.Each(e, n, n, func(i int) {
		var err error
		done := make(chan struct{})
		e.Go(func() {
			err = work(ctx, i)
			close(done)
		})
		errs[i] = errHangs
		if e.Wait(ctx, done) == nil {
			errs[i] = err
		}
	})
	return errs
}

// formerDisks returns the identities on the disks of a node that has lost its data directory. If there are none, this
// is a first start, and an unusable --disk is an error. A known node starts without examining its disks.
func (s *serving) formerDisks(ctx context.Context, dataDir vfs.FS) (former []datadir.DiskFile, _ error) {
	// NeedsDisks is true for a new data directory, and for one that has taken its id from disks and is not admitted
	// yet.
	if len(s.cfg.Disks) == 0 || !datadir.NeedsDisks(dataDir) {
		return nil, nil
	}
	found := make([]*datadir.DiskFile, len(s.cfg.Disks))
	errs := onEachDisk(ctx, s.env, len(found), examineTimeout, func(_ context.Context, i int) (err error) {
		found[i], err = examineDisk(s.cfg.Disks[i].Path)
		return err
	})
	var own []string
	had := 0
	empty := 0
	for i, err := range errs {
		switch {
		// This case comes first, because the call is still running and may write found[i] at any time.
		case errors.Is(err, errHangs):
			errs[i] = worker.Explain(s.cfg.Disks[i].Path, err)
		case found[i] != nil:
			former = append(former, *found[i])
			own = append(own, s.cfg.Disks[i].Path)
			// Each disk lists the disks of its node, so had is how many that node had.
			had = max(had, len(found[i].Mounts))
			s.log.Warn("the data directory is new, but a disk belongs to an existing node",
				"path", s.cfg.Disks[i].Path, "disk", found[i].DiskID, "cluster", found[i].ClusterID)
		case err == nil:
			empty++
		}
	}
	// A returning node starts although some of its disks are unusable, so errs is ignored. CheckReturn keeps a new host
	// with a reused disk from taking the identity of that disk's node.
	if len(former) > 0 {
		owner := disks.Label{Cluster: former[0].ClusterID, Node: former[0].NodeID}
		return former, disks.CheckReturn(owner, own, had, empty)
	}
	return nil, cmp.Or(errs...)
}

// examineDisk returns the identity on a disk, or nil for a directory that can be formatted.
func examineDisk(path string) (*datadir.DiskFile, error) {
	fs, err := vfs.OpenDirFS(path)
	if errors.Is(err, os.ErrNotExist) && unix.Access(filepath.Dir(path), unix.W_OK) == nil {
		return nil, nil // for createNewDisks
	}
	if err != nil {
		return nil, worker.Explain(path, err)
	}
	defer fs.Close()
	content, err := datadir.ExamineDisk(fs)
	if err != nil {
		return nil, worker.Explain(path, err)
	}
	if content.Disk != nil {
		return content.Disk, nil
	}
	if err := unix.Access(path, unix.W_OK); err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, "use disk",
			"%s is not writable for this user: %w", path, err)
	}
	// The directory has no identity. Only the error matters, which rejects one with foreign files.
	_, err = disks.Decide(disks.Found{Path: path, Foreign: content.Foreign}, disks.Known{})
	return nil, err
}

// createNewDisks creates the directories, but not the parents, of the disks that the node has never used. A known
// directory that is gone is a missing disk. The worker reports each directory that it cannot use.
func createNewDisks(ctx context.Context, e env.Env, given []config.Disk, known []datadir.Mount) {
	onEachDisk(ctx, e, len(given), closeTimeout, func(_ context.Context, i int) error {
		if slices.ContainsFunc(known, func(m datadir.Mount) bool { return m.Path == given[i].Path }) {
			return nil
		}
		if err := os.Mkdir(given[i].Path, 0o700); err != nil {
			return err
		}
		parent, err := os.Open(filepath.Dir(given[i].Path))
		if err != nil {
			return err
		}
		return errors.Join(parent.Sync(), parent.Close())
	})
}

// diskOptions describes the data directory and the disks.
func (s *serving) diskOptions(opt *actors.Options) {
	opt.DataDir, _ = filepath.Abs(s.cfg.DataDir) // it has been opened under this name
	own := s.inspect(opt.DataDir)
	opt.Worker.DiskType = own.DiskType
	opt.CapacityBytes = uint64(s.cfg.Capacity)
	opt.FileSystem = own.FileSystem
	opt.DiskBusy = own.Busy
	opt.DataDevice = own.Device
	opt.InspectDisk = s.inspect
	// The result changes when another file system is mounted at the path. It is read without accessing that file
	// system, so the worker also notices the replacement of a disk that hangs.
	opt.MountID = func(path string) string {
		m := currentMount(path)
		return m.id + " " + m.device
	}
	for _, d := range s.cfg.Disks {
		opt.Disks = append(opt.Disks, worker.Mount{Path: d.Path, DiskType: d.Type, CapacityBytes: uint64(d.Capacity)})
	}
}

// inspect describes the hardware under a directory. Its type is --disk-type, or else that of the device, or else ssd.
func (s *serving) inspect(path string) worker.Hardware {
	device := diskUnder(sysBlock, path)
	h := worker.Hardware{
		DiskType: s.cfg.DiskType, Busy: device.busy, FileSystem: fileSystemUnder(machine{"/proc", sysBlock}, path),
	}
	h.Device = cmp.Or(device.sys, h.FileSystem)
	if h.DiskType == "auto" {
		h.DiskType = cmp.Or(device.kind(), "ssd")
	}
	if path, err := filepath.EvalSymlinks(path); err == nil {
		// Subdir is the path from the root of the file system. In a container, only its change shows that the host has
		// bound an empty mount point in place of the disk.
		if m := currentMount(path); m.root != "" {
			h.Subdir = filepath.Join(m.root, strings.TrimPrefix(path, m.point))
		}
	}
	return h
}

// currentMount returns the mount that contains a path, without following symbolic links, or the zero value.
func currentMount(path string) mount {
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // empty on other systems
	m, _ := mountUnder(string(mounts), path)
	return m
}

// awaitDisks delays the ready line until the disks that work are open, and the log has them.
func (s *serving) awaitDisks(ctx context.Context) {
	node := string(s.node.Node())
	// The worker of a halting node may never finish its start. len tests for a halt without consuming its reason.
	if !s.poll(ctx, func() bool { return s.data.Worker.Started() || len(s.halted) > 0 }) {
		return
	}
	ctx, cancel := s.env.Timeout(ctx, registerTimeout)
	defer cancel()
	// The data directory has the id of the node, and needs no row.
	waiting := slices.DeleteFunc(s.data.Disks.IDs(), func(id string) bool { return id == node })
	s.poll(ctx, func() bool {
		if len(waiting) == 0 {
			return true
		}
		status, _ := s.client.Cluster(ctx) // nil after an error
		if i := slices.Index(status.GetWorkerNodes(), node); i >= 0 {
			waiting = slices.DeleteFunc(waiting, func(id string) bool {
				row := status.Workers[i].Disk(id)
				// The disk is registered as healthy or failed. Any later state means that the log does not know yet
				// that it is here.
				return row != nil && row.State <= messages.DiskState_DISK_FAILED
			})
		}
		return len(waiting) == 0
	})
}

// closeDisks closes the disks after the actors have stopped. A failed disk does not fail the shutdown.
func (s *serving) closeDisks() {
	closers := s.data.Worker.Closers()
	errs := onEachDisk(context.Background(), s.env, len(closers), closeTimeout, func(ctx context.Context, i int) error {
		var err error
		s.poll(ctx, func() (closed bool) {
			closed, err = closers[i]()
			return closed
		})
		return err
	})
	if err := errors.Join(errs...); err != nil {
		s.log.Warn("a disk was not closed cleanly", "error", err)
	}
}
