//go:build unix

package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"tiercel/cluster/model"
)

const (
	dirMode  = 0o750
	fileMode = 0o640

	openDirectory = os.O_RDONLY | unix.O_DIRECTORY
)

// DirFS is the real file system below one root directory. It stays bound to the directory that it opened, so it never
// writes into a bare mount point, or into another disk that is mounted at the same path.
type DirFS struct {
	root  string
	dir   dirFile // all names are resolved from it
	meter progressMeter
}

// OpenDirFS returns the file system below an existing directory. It creates nothing.
func OpenDirFS(root string) (*DirFS, error) {
	abs, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(abs, openDirectory, 0)
	if err != nil {
		return nil, err
	}
	d := &DirFS{root: abs}
	if d.dir, err = d.file(f); err != nil {
		return nil, err
	}
	d.meter.device = deviceUnder(abs)
	return d, nil
}

// NewDirFS returns the file system below root, and creates root if it is missing. Errors are model.Error and name the
// cause.
func NewDirFS(root string) (*DirFS, error) {
	const op = "open data directory"
	abs, err := filepath.Abs(root)
	if err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"the data directory %q cannot be resolved: %w", root, err)
	}
	d, err := OpenDirFS(abs)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := makeRoot(abs); err != nil {
			return nil, model.Errorf(model.CodeUnavailable, op,
				"the data directory cannot be made; make it or choose another with --data-dir: %w", err)
		}
		return OpenDirFS(abs)
	case errors.Is(err, syscall.ENOTDIR):
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"%s is not a directory; choose another with --data-dir", abs)
	case err != nil:
		return nil, model.Errorf(model.CodeUnavailable, op,
			"the data directory cannot be used; check its permissions or choose another with --data-dir: %w", err)
	}
	return d, nil
}

// makeRoot creates a directory from its nearest existing ancestor.
func makeRoot(abs string) error {
	for name := ""; ; {
		name = path.Join(filepath.Base(abs), name)
		abs = filepath.Dir(abs)
		parent, err := OpenDirFS(abs)
		if err == nil {
			return errors.Join(parent.MkdirAll(name), parent.Close())
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
}

// Close implements FS.
func (d *DirFS) Close() error { return d.dir.Close() }

// at makes a system call for a name. The call gets the descriptor of the root directory.
func (d *DirFS) at(op, name string, call func(root int) error) error {
	if !fs.ValidPath(name) {
		return &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
	}
	if err := d.dir.control(call); err != nil {
		return &fs.PathError{Op: op, Path: filepath.Join(d.root, name), Err: err}
	}
	return nil
}

func (d *DirFS) openAt(name string, flag int) (f *os.File, _ error) {
	err := d.at("open", name, func(root int) error {
		fd, err := unix.Openat(root, name, flag|unix.O_CLOEXEC, fileMode)
		if err == nil {
			f = os.NewFile(uintptr(fd), filepath.Join(d.root, name))
		}
		return err
	})
	return f, err
}

func (d *DirFS) open(name string, flag int) (File, error) {
	f, err := d.openAt(name, flag)
	if err != nil {
		return nil, err
	}
	file, err := d.file(f)
	if err != nil {
		return nil, err
	}
	return file, nil
}

// file takes ownership of f.
func (d *DirFS) file(f *os.File) (dirFile, error) {
	opened, err := f.Stat()
	if err != nil {
		return dirFile{}, errors.Join(err, f.Close())
	}
	return dirFile{f, opened, &d.meter}, nil
}

// Create implements FS.
func (d *DirFS) Create(name string) (File, error) {
	// The descriptor of a moved or lazily unmounted root still works, but a restart would not find the new file.
	if err := d.Attached(); err != nil {
		return nil, err
	}
	return d.open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

// Open implements FS.
func (d *DirFS) Open(name string) (File, error) { return d.open(name, os.O_RDWR) }

// OpenReadOnly implements FS.
func (d *DirFS) OpenReadOnly(name string) (File, error) { return d.open(name, os.O_RDONLY) }

// Remove implements FS.
func (d *DirFS) Remove(name string) error {
	return d.at("remove", name, func(root int) error {
		err := unix.Unlinkat(root, name, 0)
		if errors.Is(err, unix.EISDIR) || errors.Is(err, unix.EPERM) { // systems differ in the error for a directory
			if dirErr := unix.Unlinkat(root, name, unix.AT_REMOVEDIR); !errors.Is(dirErr, unix.ENOTDIR) {
				return dirErr
			}
		}
		return err
	})
}

// Rename implements FS.
func (d *DirFS) Rename(oldname, newname string) error {
	if !fs.ValidPath(newname) {
		return &fs.PathError{Op: "rename", Path: newname, Err: fs.ErrInvalid}
	}
	return d.at("rename", oldname, func(root int) error { return unix.Renameat(root, oldname, root, newname) })
}

// MkdirAll implements FS.
func (d *DirFS) MkdirAll(name string) error {
	mkdir := func(root int) error { return unix.Mkdirat(root, name, dirMode) }
	err := d.at("mkdir", name, mkdir)
	if parent := path.Dir(name); errors.Is(err, fs.ErrNotExist) && parent != "." {
		if err := d.MkdirAll(parent); err != nil {
			return err
		}
		err = d.at("mkdir", name, mkdir)
	}
	switch {
	// An existing directory is a success, and its parent is not synced. An existing file is an error.
	case errors.Is(err, fs.ErrExist):
		if info, err := d.Stat(name); err != nil || info.IsDir {
			return err
		}
		return &fs.PathError{Op: "mkdir", Path: filepath.Join(d.root, name), Err: syscall.ENOTDIR}
	case err != nil:
		return err
	}
	return d.SyncDir(path.Dir(name))
}

// List implements FS.
func (d *DirFS) List(dir string) ([]string, error) {
	f, err := d.openAt(dir, openDirectory)
	if err != nil {
		return nil, err
	}
	entries, err := f.ReadDir(0)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name()+"/")
		} else {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names, nil
}

// Stat implements FS.
func (d *DirFS) Stat(name string) (FileInfo, error) {
	var st unix.Stat_t
	err := d.at("stat", name, func(root int) error { return unix.Fstatat(root, name, &st, 0) })
	return FileInfo{Size: st.Size, IsDir: st.Mode&unix.S_IFMT == unix.S_IFDIR}, err
}

// SyncDir implements FS.
func (d *DirFS) SyncDir(dir string) error {
	defer d.meter.completed(&d.meter.progress.Wrote, time.Now())
	f, err := d.openAt(dir, openDirectory)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Usage implements FS. Free is what an unprivileged writer may still use.
func (d *DirFS) Usage() (total, free int64, err error) {
	var st unix.Statfs_t
	if err := d.at("statfs", ".", func(root int) error { return unix.Fstatfs(root, &st) }); err != nil {
		return 0, 0, err
	}
	block := int64(st.Bsize) //nolint:unconvert // it is another type on other systems
	return int64(st.Blocks) * block, int64(st.Bavail) * block, nil
}

// Lock implements FS with flock; a lock held elsewhere is syscall.EWOULDBLOCK. The root directory is locked, too, in
// case the lock file is deleted while the process runs. On a read-only file system, only the root is locked.
func (d *DirFS) Lock(name string) (io.Closer, error) {
	root, err := d.openAt(".", openDirectory)
	if err != nil {
		return nil, err
	}
	if err := flock(root); errors.Is(err, syscall.EWOULDBLOCK) { // some file systems cannot lock a directory
		return nil, &fs.PathError{Op: "lock", Path: path.Base(name), Err: errors.Join(err, root.Close())}
	}
	f, err := d.openAt(name, os.O_RDWR|os.O_CREATE)
	if errors.Is(err, syscall.EROFS) {
		return root, nil
	}
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	locked := lockedFiles{f, root}
	if err := flock(f); err != nil {
		return nil, &fs.PathError{Op: "lock", Path: path.Base(name), Err: errors.Join(err, locked.Close())}
	}
	host, _ := os.Hostname()
	// The text is informational. The lock works without it, for example on a full disk.
	if f.Truncate(0) == nil {
		_, _ = fmt.Fprintf(f, "%s%d on %s\n", holderMark, os.Getpid(), host)
	}
	return locked, nil
}

// isLocked reports whether another process holds a Lock. It writes nothing, and holds the lock only for a moment.
func (d *DirFS) isLocked(name string) bool {
	held := func(name string, flags int) bool {
		f, err := d.openAt(name, flags)
		if err != nil {
			return false
		}
		defer f.Close()
		return errors.Is(flock(f), syscall.EWOULDBLOCK)
	}
	// Lock holds both, and either may be missing: the lock file can be deleted, and not every directory can be locked.
	return held(".", openDirectory) || held(name, os.O_RDONLY)
}

// lockedFiles are released when they are closed.
type lockedFiles [2]*os.File

func (l lockedFiles) Close() error { return errors.Join(l[0].Close(), l[1].Close()) }

func flock(f *os.File) error {
	return uninterrupted(func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
}

// uninterrupted repeats a system call until no signal interrupts it.
func uninterrupted(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// Attached implements FS. Linked checks that the root's path still leads to the directory that was opened.
func (d *DirFS) Attached() error {
	err := d.dir.Linked()
	if errors.Is(err, ErrUnlinked) {
		return &fs.PathError{Op: "check", Path: d.root, Err: ErrDetached}
	}
	return err
}

// Mount implements FS.
func (d *DirFS) Mount() (Mount, error) {
	root, err := filepath.EvalSymlinks(d.root)
	if err != nil {
		return Mount{}, err
	}
	point := root
	device := deviceOf(d.dir.opened)
	// Walk up to the mount point. The comparison of devices finds it where isMountRoot cannot tell.
	for ; point != filepath.Dir(point) && !isMountRoot(point); point = filepath.Dir(point) {
		parent, err := os.Stat(filepath.Dir(point))
		if err != nil {
			return Mount{}, err
		}
		if deviceOf(parent) != device {
			break
		}
	}
	return Mount{Point: point, IsRoot: point == root, Device: device}, d.Attached()
}

func deviceOf(info fs.FileInfo) string {
	device := uint64(info.Sys().(*syscall.Stat_t).Dev) //nolint:unconvert // it is another type on other systems
	return fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device))
}
