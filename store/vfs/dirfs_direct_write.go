//go:build unix

package vfs

import (
	"cmp"
	"errors"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// directWriteFrom is the size from which a write bypasses the page cache. Each direct write waits for the device,
	// whereas small buffered ones are merged.
	directWriteFrom = 256 << 10
	// directWriteBytes is the size of the largest direct write, and that of a huge page.
	directWriteBytes = 2 << 20
)

var writeBuffers = sync.Pool{New: func() any { return newWriteBuffer() }}

// newWriteBuffer returns directWriteBytes in one huge page if possible, or nil without memory. The device then gets one
// segment in place of hundreds, which doubled the rate of a virtual disk. The memory is valid while the pointer is.
func newWriteBuffer() *[]byte {
	// Twice the size, so that the mapping contains a range that is aligned to a huge page.
	mapped, err := unix.Mmap(-1, 0, 2*directWriteBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return nil
	}
	buffer := new(aligned(mapped, directWriteBytes)[:directWriteBytes])
	preferHugePages(*buffer)
	runtime.AddCleanup(buffer, func(mapped []byte) { _ = unix.Munmap(mapped) }, mapped)
	return buffer
}

// WriteDirect is like f.WriteAt, but the whole pages of a large write bypass the page cache if the file system allows
// that. This saves processor time, and displaces no cached data. The write is durable only after Sync. No other call on
// f may run concurrently.
func WriteDirect(f File, p []byte, offset int64) error {
	if file, ok := f.(dirFile); ok && len(p) >= directWriteFrom {
		return file.writeDirect(p, offset, max(directAlignment, os.Getpagesize()))
	}
	_, err := f.WriteAt(p, offset)
	return err
}

// writeDirect leaves the partial pages at both ends to the page cache. So no page is written in both ways, and readers
// of the neighbouring bytes are not affected.
func (f dirFile) writeDirect(p []byte, offset int64, pageBytes int) error {
	head := (pageBytes - int(offset%int64(pageBytes))) % pageBytes
	if _, err := f.writePiece(p[:head], offset); err != nil {
		return err
	}
	p = p[head:]
	offset += int64(head)
	n, err := f.writePages(p[:len(p)-len(p)%pageBytes], offset)
	if err == nil {
		_, err = f.WriteAt(p[n:], offset+int64(n))
	}
	return err
}

// writePages writes with O_DIRECT. If that is not possible, it writes less than p, and returns no error.
func (f dirFile) writePages(p []byte, offset int64) (written int, err error) {
	buffer := writeBuffers.Get().(*[]byte)
	if buffer == nil {
		return 0, nil
	}
	defer writeBuffers.Put(buffer)
	if supported := f.control(func(fd int) error { return setDirect(fd, true) }) == nil; !supported {
		return 0, nil
	}
	for err == nil && written < len(p) {
		// O_DIRECT needs an aligned address, which p need not have.
		n := copy(*buffer, p[written:])
		n, err = f.writePiece((*buffer)[:n], offset+int64(written))
		written += n
	}
	// The file system has rejected the direct write. writeDirect writes the rest through the page cache.
	if errors.Is(err, unix.EINVAL) {
		err = nil
	}
	// O_DIRECT is a flag of the open file. If it stayed on, the next unaligned write would fail. For the same reason no
	// other call may use the file meanwhile.
	resetErr := f.control(func(fd int) error { return setDirect(fd, false) })
	return written, cmp.Or(err, resetErr)
}
