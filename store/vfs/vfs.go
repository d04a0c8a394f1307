package vfs

import (
	"errors"
	"io"
	"slices"
	"syscall"
)

// FS is the small file-system interface that everything durable goes through.
// Three implementations pass one conformance suite: the real one (DirFS), a
// simulated one in which a crash drops or tears what was not synced, directory
// entries included (MemFS), and a wrapper that fails by script (FaultFS).
//
// Names are slash-separated and relative to the root directory.
// Errors are *PathError-like and wrap fs.ErrNotExist, fs.ErrExist and
// syscall.ENOSPC where they apply, so that errors.Is works on all three.
type FS interface {
	// Create makes a new file for reading and writing; fs.ErrExist if there is one.
	// The name is durable only after SyncDir of its directory.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	// OpenReadOnly opens an existing file for reading.
	OpenReadOnly(name string) (File, error)
	// OpenDirect is like OpenReadOnly, but reads come from the device, and neither fill nor evict the page cache. They
	// need no alignment, and get no read-ahead. If the file system has no direct I/O, they use the cache.
	OpenDirect(name string) (File, error)
	Remove(name string) error
	// Rename replaces newname atomically; durable after SyncDir.
	Rename(oldname, newname string) error
	// MkdirAll makes directories and syncs each parent it added one to.
	MkdirAll(name string) error
	// List returns the names in a directory, sorted, directories with a trailing slash.
	List(dir string) ([]string, error)
	Stat(name string) (FileInfo, error)
	// SyncDir makes creations, renames and removals in a directory durable.
	SyncDir(dir string) error
	// Usage returns the file system's size and available space, in bytes.
	Usage() (total, free int64, err error)
	// Lock takes an exclusive lock that dies with the process.
	Lock(name string) (io.Closer, error)
	// Attached returns ErrDetached if the path of the root directory no longer leads to it. Existing files stay usable
	// then, but Create and File.Linked fail, because a restart would not find what is written.
	Attached() error
	// Mount describes the mount that contains the root directory. It fails like Attached.
	Mount() (Mount, error)
	// Close releases the root directory. Files and locks must be closed separately.
	Close() error
}

// FileInfo is the result of Stat.
type FileInfo struct {
	Size  int64
	IsDir bool
}

// File is an open file. ReadAt and WriteAt may be called concurrently.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Sync is fdatasync: contents and size. After an error what was written since
	// the last good Sync may be lost though it can still be read, and a later Sync
	// does not bring it back.
	Sync() error
	Truncate(size int64) error
	Size() (int64, error)
	// Linked returns ErrUnlinked if the name under which the file was opened leads to
	// another file by now, or to none. Reading, writing and Sync still succeed then, but
	// a restart will not find what was written.
	Linked() error
}

// ErrUnlinked means that an open file was deleted or replaced, or that its directory was moved or unmounted.
var ErrUnlinked = errors.New(
	"the file was deleted or replaced while it was in use, or its directory was moved or unmounted")

// failures are the errors of IsDiskFailure. EROFS is one because the kernel remounts a file system read-only after
// errors. ESTALE, ENOTCONN and ETIMEDOUT come from network and FUSE file systems, and EBADMSG from a failed checksum of
// file system metadata.
var failures = append([]error{
	syscall.EIO, syscall.EROFS, syscall.ENXIO, syscall.ENODEV, syscall.ESTALE, syscall.ENOTCONN, syscall.ETIMEDOUT,
	syscall.EBADMSG, ErrDetached,
}, systemFailures...)

// IsDiskFailure reports whether err indicates a broken disk, as opposed to a full disk, corrupt content or a missing
// file.
func IsDiskFailure(err error) bool {
	return slices.ContainsFunc(failures, func(failure error) bool { return errors.Is(err, failure) })
}

// Allocate makes a range at the end of a file take space on the disk. It writes zeros if there is no faster way.
func Allocate(f File, offset, bytes int64) error {
	if allocateQuickly(f, offset, bytes) {
		return nil
	}
	_, err := f.WriteAt(make([]byte, bytes), offset)
	return err
}

// WritebackFrom is the size from which a write starts writeback immediately, in pieces of writebackBytes.
const WritebackFrom = 256 << 10
