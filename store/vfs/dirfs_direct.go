//go:build unix

package vfs

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// directBytes is the size of the largest direct read. It covers 1 MiB at any offset.
const directBytes = 1<<20 + DirectAlignment

// Small reads have their own buffers, so that the probes of idle disks keep no large ones alive.
var smallBuffers, largeBuffers = alignedBuffers(2 * DirectAlignment), alignedBuffers(directBytes)

func alignedBuffers(size int) *sync.Pool {
	return &sync.Pool{New: func() any {
		return new(aligned(make([]byte, size+DirectAlignment), DirectAlignment)[:size])
	}}
}

// OpenDirect implements FS with O_DIRECT.
func (d *DirFS) OpenDirect(name string) (File, error) {
	f, err := d.open(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	direct := directFile{f.(dirFile), DirectAlignment}
	if direct.control(func(fd int) error { return setDirect(fd, true) }) == nil {
		return direct, nil
	}
	// The file system has no direct I/O, so reads use the page cache.
	return f, nil
}

// directFile is a real file that bypasses the page cache. It copies through an aligned buffer, so callers can read any
// range.
type directFile struct {
	dirFile
	alignment int
}

// ReadAt implements File.
func (f directFile) ReadAt(p []byte, offset int64) (read int, _ error) {
	if offset < 0 {
		return 0, &fs.PathError{Op: "read", Path: f.Name(), Err: fs.ErrInvalid}
	}
	pool := largeBuffers
	if len(p) <= DirectAlignment {
		pool = smallBuffers
	}
	pooled := pool.Get().(*[]byte)
	defer pool.Put(pooled)
	buffer := *pooled
	for read < len(p) {
		at := offset + int64(read)
		// A direct read begins at a block boundary. skip is the number of unwanted bytes between that and at.
		skip := int(at % int64(f.alignment))
		blocks := (min(skip+len(p)-read, len(buffer)) + f.alignment - 1) / f.alignment
		n, err := f.readBlocks(buffer[:blocks*f.alignment], at-int64(skip))
		if err != nil {
			return read, &fs.PathError{Op: "read", Path: f.Name(), Err: err}
		}
		// The file ends at or before the requested offset, within the first block.
		if n <= skip {
			return read, io.EOF
		}
		read += copy(p[read:], buffer[skip:n])
	}
	return read, nil
}

// readBlocks may read less than p. It avoids os.File.ReadAt, which continues a short read at an unaligned offset. If
// the file system rejects the direct read, the file uses the page cache from then on.
func (f directFile) readBlocks(p []byte, offset int64) (n int, _ error) {
	defer f.meter.completedRead(len(p), time.Now())
	err := f.control(func(fd int) (err error) {
		n, err = unix.Pread(fd, p, offset)
		if errors.Is(err, unix.EINVAL) && setDirect(fd, false) == nil {
			n, err = unix.Pread(fd, p, offset)
		}
		return err
	})
	return n, err
}

// control makes a system call on the file's descriptor, and repeats it if a signal interrupts it.
func (f dirFile) control(call func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var callErr error
	err = conn.Control(func(fd uintptr) { callErr = uninterrupted(func() error { return call(int(fd)) }) })
	return cmp.Or(err, callErr)
}
