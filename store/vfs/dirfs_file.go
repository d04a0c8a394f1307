//go:build unix

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"time"
)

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

// writePiece is a plain write that the progress meter records. A large write is made of several, so a slow disk shows
// progress before the whole has finished.
func (f dirFile) writePiece(p []byte, offset int64) (int, error) {
	defer f.meter.completed(&f.meter.progress.Wrote, time.Now())
	f.meter.bytes.Add(int64(len(p)))
	return f.File.WriteAt(p, offset)
}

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
		written += n
		if err == nil {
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

// Linked implements File. It resolves the absolute path, not the name below the root's descriptor, so it also fails if
// the root directory was moved or unmounted.
func (f dirFile) Linked() error {
	named, err := os.Stat(f.Name())
	switch {
	case errors.Is(err, fs.ErrNotExist) || (err == nil && !os.SameFile(f.opened, named)):
		return &fs.PathError{Op: "check", Path: f.Name(), Err: ErrUnlinked}
	case err != nil:
		return err
	}
	return nil
}

// allocateQuickly reports whether the file system has allocated a range without a write.
func allocateQuickly(f File, offset, bytes int64) bool {
	file, ok := f.(dirFile)
	return ok && fallocate(int(file.Fd()), offset, bytes) == nil
}
