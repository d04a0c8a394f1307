package fsck

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"tiercel/store/vfs"
)

// overlay is a vfs.FS that reads from below and keeps every change in memory. Only the lock is real. A changed file is
// copied to memory whole; this concerns node.yaml, VERSION and the newest segment of the log.
type overlay struct {
	below vfs.FS
	above *vfs.MemFS

	mu   sync.Mutex
	gone map[string]bool // removed or replaced below
}

func newOverlay(below vfs.FS) *overlay {
	return &overlay{below: below, above: vfs.NewMemFS(1), gone: map[string]bool{}}
}

func (o *overlay) hidden(name string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.gone[path.Clean(name)]
}

func (o *overlay) hide(name string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.gone[path.Clean(name)] = true
}

// statBelow is Stat of what is below and not hidden.
func (o *overlay) statBelow(op, name string) (vfs.FileInfo, error) {
	if o.hidden(name) {
		return vfs.FileInfo{}, &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
	}
	return o.below.Stat(name)
}

// Attached implements vfs.FS.
func (o *overlay) Attached() error { return o.below.Attached() }

// Mount implements vfs.FS.
func (o *overlay) Mount() (vfs.Mount, error) { return o.below.Mount() }

// Close implements vfs.FS.
func (o *overlay) Close() error { return o.below.Close() }

// Create implements vfs.FS.
func (o *overlay) Create(name string) (vfs.File, error) {
	if _, err := o.statBelow("create", name); err == nil {
		return nil, &fs.PathError{Op: "create", Path: name, Err: fs.ErrExist}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := o.mirrorDir(path.Dir(name)); err != nil {
		return nil, err
	}
	return o.above.Create(name)
}

// mirrorDir makes a directory above if it is one below.
func (o *overlay) mirrorDir(dir string) error {
	info, err := o.statBelow("open", dir)
	if err == nil && info.IsDir {
		return o.above.MkdirAll(dir)
	}
	return nil // if it is not there, the file system above says so
}

// Open implements vfs.FS.
func (o *overlay) Open(name string) (vfs.File, error) {
	if _, err := o.above.Stat(name); err == nil {
		return o.above.Open(name)
	}
	if _, err := o.statBelow("open", name); err != nil {
		return nil, err
	}
	f, err := o.below.OpenReadOnly(name)
	if err != nil {
		return nil, err
	}
	return &overlayFile{o: o, name: name, file: f}, nil
}

// OpenReadOnly implements vfs.FS.
func (o *overlay) OpenReadOnly(name string) (vfs.File, error) {
	return o.openToRead(name, o.below.OpenReadOnly)
}

// OpenDirect implements vfs.FS.
func (o *overlay) OpenDirect(name string) (vfs.File, error) {
	return o.openToRead(name, o.below.OpenDirect)
}

func (o *overlay) openToRead(name string, openBelow func(string) (vfs.File, error)) (vfs.File, error) {
	if _, err := o.above.Stat(name); err == nil {
		return o.above.OpenReadOnly(name)
	}
	if _, err := o.statBelow("open", name); err != nil {
		return nil, err
	}
	return openBelow(name)
}

// Remove implements vfs.FS.
func (o *overlay) Remove(name string) error {
	_, errBelow := o.statBelow("remove", name)
	err := o.above.Remove(name)
	// The file exists only below, so hiding it is the whole removal.
	if errBelow == nil && errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		o.hide(name)
	}
	return err
}

// Rename implements vfs.FS.
func (o *overlay) Rename(oldname, newname string) error {
	if _, err := o.above.Stat(oldname); err != nil {
		if _, err := o.statBelow("rename", oldname); err != nil {
			return err
		}
		f, err := o.copyUp(oldname)
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	if err := o.mirrorDir(path.Dir(newname)); err != nil {
		return err
	}
	if err := o.above.Rename(oldname, newname); err != nil {
		return err
	}
	o.hide(oldname)
	// A replaced file below must not reappear if the new one is renamed or removed later.
	o.hide(newname)
	return nil
}

// copyUp makes a copy above of a file below, which is hidden from then on.
func (o *overlay) copyUp(name string) (vfs.File, error) {
	src, err := o.below.OpenReadOnly(name)
	if err != nil {
		return nil, err
	}
	defer src.Close()
	size, err := src.Size()
	if err != nil {
		return nil, err
	}
	content := make([]byte, size)
	if _, err := src.ReadAt(content, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if err := o.mirrorDir(path.Dir(name)); err != nil {
		return nil, err
	}
	dst, err := o.above.Create(name)
	if err != nil {
		return nil, err
	}
	if _, err := dst.WriteAt(content, 0); err != nil {
		return nil, errors.Join(err, dst.Close())
	}
	o.hide(name)
	return dst, nil
}

// MkdirAll implements vfs.FS.
func (o *overlay) MkdirAll(name string) error { return o.above.MkdirAll(name) }

// List implements vfs.FS: both layers, without hidden files.
func (o *overlay) List(dir string) ([]string, error) {
	above, errAbove := o.above.List(dir)
	below, errBelow := o.below.List(dir)
	switch {
	case errAbove != nil && errBelow != nil:
		return nil, errBelow
	case errBelow != nil && !errors.Is(errBelow, fs.ErrNotExist):
		return nil, errBelow
	}
	names := above
	for _, name := range below {
		if !o.hidden(path.Join(dir, strings.TrimSuffix(name, "/"))) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Stat implements vfs.FS.
func (o *overlay) Stat(name string) (vfs.FileInfo, error) {
	if info, err := o.above.Stat(name); err == nil {
		return info, nil
	}
	return o.statBelow("stat", name)
}

// SyncDir implements vfs.FS: nothing is ever made durable.
func (o *overlay) SyncDir(string) error { return nil }

// Usage implements vfs.FS.
func (o *overlay) Usage() (total, free int64, err error) { return o.below.Usage() }

// Lock implements vfs.FS with the real lock, so that no node starts during the check. A directory without LOCK, such as
// a backup, is not in use, and no LOCK is created in it.
func (o *overlay) Lock(name string) (io.Closer, error) {
	if _, err := o.below.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return o.above.Lock(name)
	}
	return o.below.Lock(name)
}

// overlayFile is a file from below that moves above with its first change.
type overlayFile struct {
	o    *overlay
	name string

	mu    sync.RWMutex
	file  vfs.File
	moved bool
}

func (f *overlayFile) current() vfs.File {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.file
}

// own copies the file into memory on its first call, and returns that copy.
func (f *overlayFile) own() (vfs.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.moved {
		return f.file, nil
	}
	copied, err := f.o.copyUp(f.name)
	if err != nil {
		return nil, err
	}
	old := f.file
	f.file = copied
	f.moved = true
	return f.file, old.Close()
}

// ReadAt implements vfs.File.
func (f *overlayFile) ReadAt(p []byte, off int64) (int, error) { return f.current().ReadAt(p, off) }

// WriteAt implements vfs.File.
func (f *overlayFile) WriteAt(p []byte, off int64) (int, error) {
	file, err := f.own()
	if err != nil {
		return 0, err
	}
	return file.WriteAt(p, off)
}

// Truncate implements vfs.File.
func (f *overlayFile) Truncate(size int64) error {
	file, err := f.own()
	if err != nil {
		return err
	}
	return file.Truncate(size)
}

// Sync implements vfs.File: nothing is ever made durable.
func (f *overlayFile) Sync() error { return nil }

// Size implements vfs.File.
func (f *overlayFile) Size() (int64, error) { return f.current().Size() }

// Linked implements vfs.File: the real files are only read here.
func (f *overlayFile) Linked() error { return nil }

// Close implements vfs.File.
func (f *overlayFile) Close() error { return f.current().Close() }
