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
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"tiercel/cluster/model"
)

const (
	dirMode  = 0o750
	fileMode = 0o640
)

// DirFS is the real file system below one root directory.
type DirFS struct {
	root  string
	meter progressMeter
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
	d := &DirFS{root: abs}
	info, err := os.Stat(abs)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := mkdirAllSynced(abs); err != nil {
			return nil, model.Errorf(model.CodeUnavailable, op,
				"the data directory cannot be made; make it or choose another with --data-dir: %w", err)
		}
	case err != nil:
		return nil, model.Errorf(model.CodeUnavailable, op,
			"the data directory cannot be used; check its permissions or choose another with --data-dir: %w", err)
	case !info.IsDir():
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"%s is not a directory; choose another with --data-dir", abs)
	}
	d.meter.device = deviceUnder(abs)
	return d, nil
}

func (d *DirFS) path(op, name string) (string, error) {
	if !fs.ValidPath(name) {
		return "", &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
	}
	return filepath.Join(d.root, filepath.FromSlash(name)), nil
}

// at calls do with the real path of a name.
func (d *DirFS) at(op, name string, do func(path string) error) error {
	p, err := d.path(op, name)
	if err != nil {
		return err
	}
	return do(p)
}

func (d *DirFS) open(op, name string, flag int) (File, error) {
	p, err := d.path(op, name)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(p, flag, fileMode)
	if err != nil {
		return nil, err
	}
	opened, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return dirFile{f, opened, &d.meter}, nil
}

// Create implements FS.
func (d *DirFS) Create(name string) (File, error) {
	return d.open("create", name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

// Open implements FS.
func (d *DirFS) Open(name string) (File, error) { return d.open("open", name, os.O_RDWR) }

// OpenReadOnly implements FS.
func (d *DirFS) OpenReadOnly(name string) (File, error) { return d.open("open", name, os.O_RDONLY) }

// Remove implements FS.
func (d *DirFS) Remove(name string) error { return d.at("remove", name, os.Remove) }

// Rename implements FS.
func (d *DirFS) Rename(oldname, newname string) error {
	from, err := d.path("rename", oldname)
	if err != nil {
		return err
	}
	return d.at("rename", newname, func(to string) error { return os.Rename(from, to) })
}

// MkdirAll implements FS.
func (d *DirFS) MkdirAll(name string) error { return d.at("mkdir", name, mkdirAllSynced) }

// mkdirAllSynced makes a directory with its parents and syncs each parent that
// got a new entry, so that the path survives a power loss.
func mkdirAllSynced(p string) error {
	err := os.Mkdir(p, dirMode)
	if errors.Is(err, fs.ErrNotExist) {
		if err := mkdirAllSynced(filepath.Dir(p)); err != nil {
			return err
		}
		err = os.Mkdir(p, dirMode)
	}
	switch {
	case errors.Is(err, fs.ErrExist):
		if info, statErr := os.Stat(p); statErr != nil {
			return statErr
		} else if !info.IsDir() {
			return &fs.PathError{Op: "mkdir", Path: p, Err: syscall.ENOTDIR}
		}
		return nil
	case err != nil:
		return err
	}
	return syncDirectory(filepath.Dir(p))
}

// List implements FS.
func (d *DirFS) List(dir string) ([]string, error) {
	p, err := d.path("list", dir)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(p)
	if err != nil {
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
	p, err := d.path("stat", name)
	if err != nil {
		return FileInfo{}, err
	}
	info, err := os.Stat(p)
	if err != nil {
		return FileInfo{}, err
	}
	return FileInfo{Size: info.Size(), IsDir: info.IsDir()}, nil
}

// SyncDir implements FS.
func (d *DirFS) SyncDir(dir string) error {
	defer d.meter.completed(&d.meter.progress.Wrote, time.Now())
	return d.at("syncdir", dir, syncDirectory)
}

func syncDirectory(p string) error {
	f, err := os.Open(p)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Usage implements FS. Free is what an unprivileged writer may still use.
func (d *DirFS) Usage() (total, free int64, err error) {
	var st unix.Statfs_t
	if err := uninterrupted(func() error { return unix.Statfs(d.root, &st) }); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: d.root, Err: err}
	}
	block := int64(st.Bsize) //nolint:unconvert // it is another type on other systems
	return int64(st.Blocks) * block, int64(st.Bavail) * block, nil
}

// A lock file says who holds it, or held it last: "process 1234 on host-a".
const (
	holderMark  = "process "
	maxLockFile = 1 << 10
)

// LockHolder returns the current or last holder recorded in a lock file, or "" if there is none.
func LockHolder(fsys FS, name string) string {
	text, err := ReadFile(fsys, name, maxLockFile)
	if err != nil || !strings.HasPrefix(string(text), holderMark) {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// Lock implements FS with flock; a lock held elsewhere is syscall.EWOULDBLOCK. The root directory is locked, too, in
// case the lock file is deleted while the process runs.
func (d *DirFS) Lock(name string) (io.Closer, error) {
	p, err := d.path("lock", name)
	if err != nil {
		return nil, err
	}
	root, err := os.Open(d.root)
	if err != nil {
		return nil, err
	}
	if err := flock(root); errors.Is(err, syscall.EWOULDBLOCK) { // some file systems cannot lock a directory
		return nil, &fs.PathError{Op: "lock", Path: path.Base(name), Err: errors.Join(err, root.Close())}
	}
	f, err := os.OpenFile(p, os.O_RDWR|os.O_CREATE, fileMode)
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

// dirFile is an open real file.
type dirFile struct {
	*os.File
	opened fs.FileInfo // used only to identify the file
	meter  *progressMeter
}

// ReadAt implements File.
func (f dirFile) ReadAt(p []byte, offset int64) (int, error) {
	defer f.meter.completedRead(len(p), time.Now())
	return f.File.ReadAt(p, offset)
}

func (f dirFile) writePiece(p []byte, offset int64) (int, error) {
	defer f.meter.completed(&f.meter.progress.Wrote, time.Now())
	f.meter.bytes.Add(int64(len(p)))
	return f.File.WriteAt(p, offset)
}

// WritebackFrom is the size from which a write starts writeback immediately, in pieces of writebackBytes.
const WritebackFrom = 256 << 10

const writebackBytes = 1 << 20

// WriteAt implements File. The disk works on the first pieces of a large write while the rest is copied, so the next
// Sync has less to do, and delays the syncs of other files less.
func (f dirFile) WriteAt(p []byte, offset int64) (written int, err error) {
	if len(p) < WritebackFrom {
		return f.writePiece(p, offset)
	}
	conn, err := f.SyscallConn()
	for err == nil && written < len(p) {
		var n int
		at := offset + int64(written)
		n, err = f.writePiece(p[written:min(len(p), written+writebackBytes)], at)
		if written += n; err == nil {
			err = conn.Control(func(fd uintptr) { startWriteback(int(fd), at, int64(n)) })
		}
	}
	return written, err
}

// Sync implements File with fdatasync, which flushes contents and size.
func (f dirFile) Sync() error {
	defer f.meter.completed(&f.meter.progress.Wrote, time.Now())
	if err := f.control(fdatasync); err != nil {
		return &fs.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

// Size implements File.
func (f dirFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Linked implements File.
func (f dirFile) Linked() error {
	named, err := os.Stat(f.Name())
	switch {
	case errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(f.opened, named):
		return &fs.PathError{Op: "check", Path: f.Name(), Err: ErrUnlinked}
	case err != nil:
		return err
	}
	return nil
}
