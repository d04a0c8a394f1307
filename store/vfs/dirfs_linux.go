package vfs

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func fdatasync(fd int) error { return unix.Fdatasync(fd) }

func fallocate(fd int, offset, bytes int64) error { return unix.Fallocate(fd, 0, offset, bytes) }

// startWriteback starts to write a range to the disk. Without the WAIT flags the call consumes no error of the disk:
// the next fdatasync still reports it (sync_file_range(2)). The last, partial page is left for the next write.
func startWriteback(fd int, offset, bytes int64) {
	bytes -= (offset + bytes) % int64(unix.Getpagesize())
	// A length of 0 would mean "up to the end of the file".
	if bytes > 0 {
		_ = unix.SyncFileRange(fd, offset, bytes, unix.SYNC_FILE_RANGE_WRITE)
	}
}

// deviceUnder returns a reader of the counters of a directory's block device (Documentation/block/stat.rst in the
// kernel's source), or nil if it has none. A counter that cannot be read is 0.
func deviceUnder(dir string) func() deviceCounters {
	var st unix.Stat_t
	// Major number 0 marks a file system without a single block device, such as tmpfs, NFS or Btrfs.
	if err := unix.Stat(dir, &st); err != nil || unix.Major(st.Dev) == 0 {
		return nil
	}
	sys := fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(st.Dev), unix.Minor(st.Dev))
	scan := func(name string, fields ...any) {
		// A busy disk is sampled 25 times a second, and os.ReadFile would make eight system calls in place of three.
		fd, err := unix.Open(sys+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return
		}
		var text [512]byte
		n, _ := unix.Read(fd, text[:])
		_ = unix.Close(fd) // it was only read
		_, _ = fmt.Sscan(string(text[:max(n, 0)]), fields...)
	}
	return func() (c deviceCounters) {
		// other takes the columns that are not needed.
		var other, inFlight uint64
		scan("stat", &other, &other, &c.sectorsRead, &other, &other, &other, &c.sectorsWritten, &other, &inFlight)
		if inFlight > 0 {
			scan("inflight", &other, &c.writesInFlight)
		}
		return c
	}
}

// setDirect turns O_DIRECT on or off. It returns EINVAL if the file system has no direct I/O. DirFS opens no file with
// another flag that F_SETFL changes, so the present flags need not be read.
func setDirect(fd int, on bool) error {
	flags := 0
	if on {
		flags = unix.O_DIRECT
	}
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, flags)
	return err
}

// preferHugePages is a hint, which the kernel may ignore.
func preferHugePages(p []byte) { _ = unix.Madvise(p, unix.MADV_HUGEPAGE) }

// discardZeros returns the whole pages of p to the kernel, which supplies new ones on demand. p must have only zeros,
// and be larger than a page.
func discardZeros(p []byte) {
	page := os.Getpagesize()
	p = aligned(p, uintptr(page))
	_ = unix.Madvise(p[:len(p)/page*page], unix.MADV_DONTNEED) // after an error, the pages stay as they are
}

// isMountRoot also recognises a bind mount within one file system. It returns false before Linux 5.8.
func isMountRoot(dir string) bool {
	var st unix.Statx_t
	return unix.Statx(unix.AT_FDCWD, dir, 0, 0, &st) == nil && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}

// systemFailures are the errors for a corrupt file system, and those of the block layer, which direct reads pass on.
var systemFailures = []error{unix.EUCLEAN, unix.ENOMEDIUM, unix.EREMOTEIO, unix.ENODATA, unix.ENOLINK, unix.EILSEQ}
