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
	// directWriteBytes is the size of the largest direct write.
	directWriteBytes = HugePageBytes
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
//
// The pages are copied once, unless p is one piece whose address and offset are equal modulo DirectAlignment. Such a
// piece should be in a buffer from NewHugeBuffer.
func WriteDirect(f File, p Pieces, offset int64) error {
	if file, ok := f.(dirFile); ok && p.Len() >= directWriteFrom {
		return file.writeDirect(p, offset, max(DirectAlignment, os.Getpagesize()))
	}
	_, err := f.WriteAt(p.Joined(), offset)
	return err
}

// writeDirect leaves the partial pages at both ends to the page cache. So no page is written in both ways, and readers
// of the neighbouring bytes are not affected.
func (f dirFile) writeDirect(p Pieces, offset int64, pageBytes int) error {
	size := p.Len()
	head := (pageBytes - int(offset%int64(pageBytes))) % pageBytes
	if _, err := f.writePiece(p.slice(0, head).Joined(), offset); err != nil {
		return err
	}
	n, err := f.writePages(p.slice(head, size-(size-head)%pageBytes), offset+int64(head))
	if err == nil {
		_, err = f.WriteAt(p.slice(head+n, size).Joined(), offset+int64(head+n))
	}
	return err
}

// writePages writes with O_DIRECT. If that is not possible, it writes less than p, and returns no error.
func (f dirFile) writePages(p Pieces, offset int64) (written int, err error) {
	// O_DIRECT needs an aligned address. Any other content goes through a buffer.
	var buffer *[]byte
	if len(p) != 1 || toAlignment(p[0], DirectAlignment) != 0 {
		if buffer = writeBuffers.Get().(*[]byte); buffer == nil {
			return 0, nil
		}
		defer writeBuffers.Put(buffer)
	}
	if supported := f.control(func(fd int) error { return setDirect(fd, true) }) == nil; !supported {
		return 0, nil
	}
	for size := p.Len(); err == nil && written < size; {
		next := p.slice(written, written+directWriteBytes)
		pages := next[0]
		if buffer != nil {
			pages = (*buffer)[:0]
			for _, piece := range next {
				pages = append(pages, piece...)
			}
			f.meter.copied.Add(int64(len(pages)))
		}
		var n int
		n, err = f.writePiece(pages, offset+int64(written))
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
