package vfs

import "golang.org/x/sys/unix"

func fdatasync(fd int) error { return unix.Fdatasync(fd) }

// startWriteback starts to write a range to the disk. Without the WAIT flags the call consumes no error of the disk:
// the next fdatasync still reports it (sync_file_range(2)). The last, partial page is left for the next write.
func startWriteback(fd int, offset, bytes int64) {
	if bytes -= (offset + bytes) % int64(unix.Getpagesize()); bytes > 0 {
		_ = unix.SyncFileRange(fd, offset, bytes, unix.SYNC_FILE_RANGE_WRITE)
	}
}
