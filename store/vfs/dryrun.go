package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"
	"syscall"
)

// DryRun returns a view of a file system on which changes succeed and have no effect on it. A new file is kept in
// memory, and can be opened by its name; all other changes are discarded. So it suits code that tidies a directory and
// uses temporary files, but not code that reads what it has replaced. Lock takes no lock; on a DirFS it still fails if
// another process holds one.
func DryRun(inner FS) FS { return &dryRunFS{FS: inner, created: NewMemFS(1)} }

type dryRunFS struct {
	FS
	created *MemFS
	mu      sync.Mutex
	made    []string // directories that count as empty if they do not exist
}

func (d *dryRunFS) Create(name string) (File, error) {
	// Rename does nothing here, so a temporary file keeps its name. Creating it again must still succeed.
	if err := errors.Join(d.Remove(name), d.created.MkdirAll(path.Dir(name))); err != nil {
		return nil, err
	}
	return d.created.Create(name)
}

func (d *dryRunFS) Open(name string) (File, error) {
	if f, err := d.created.Open(name); err == nil {
		return f, nil
	}
	f, err := d.FS.OpenReadOnly(name)
	if err != nil {
		return nil, err
	}
	return dryRunFile{f}, nil
}

func (d *dryRunFS) OpenReadOnly(name string) (File, error) { return d.Open(name) }

// Remove removes only a file that this view has created. A real file stays visible.
func (d *dryRunFS) Remove(name string) error {
	if err := d.created.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (d *dryRunFS) Rename(_, _ string) error { return nil }
func (d *dryRunFS) SyncDir(string) error     { return nil }

func (d *dryRunFS) MkdirAll(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.made = append(d.made, name)
	return nil
}

func (d *dryRunFS) List(dir string) ([]string, error) {
	names, err := d.FS.List(dir)
	d.mu.Lock()
	defer d.mu.Unlock()
	if errors.Is(err, fs.ErrNotExist) && slices.Contains(d.made, dir) {
		return nil, nil
	}
	return names, err
}

func (d *dryRunFS) Lock(name string) (io.Closer, error) {
	// Only DirFS has isLocked. Its Lock would create and write the lock file, which a dry run must not do.
	if real, ok := d.FS.(interface{ isLocked(name string) bool }); ok && real.isLocked(name) {
		return nil, &fs.PathError{Op: "lock", Path: name, Err: syscall.EWOULDBLOCK}
	}
	return io.NopCloser(nil), nil
}

type dryRunFile struct{ File }

func (dryRunFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (dryRunFile) Sync() error                            { return nil }
func (dryRunFile) Truncate(int64) error                   { return nil }
