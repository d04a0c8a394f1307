package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// fdatasync uses F_FULLFSYNC, because fsync(2) of macOS leaves the data in the drive's cache. Network file systems
// lack that call, and get an fsync. No other error falls back, because the second call could hide it.
func fdatasync(fd int) error {
	_, err := unix.FcntlInt(uintptr(fd), unix.F_FULLFSYNC, 0)
	if errors.Is(err, unix.ENOTSUP) {
		return unix.Fsync(fd)
	}
	return err
}

func fallocate(int, int64, int64) error { return unix.ENOTSUP }

// startWriteback does nothing: only Linux has a call for it.
func startWriteback(int, int64, int64) {}

// deviceUnder returns nil: only the counters of Linux are supported.
func deviceUnder(string) func() deviceCounters { return nil }

// setDirect fails: direct I/O is supported only on Linux.
func setDirect(int, bool) error { return unix.ENOTSUP }

func preferHugePages([]byte) {}

func discardZeros([]byte) {}

// isMountRoot returns false, so only a change of the device reveals a mount point.
func isMountRoot(string) bool { return false }

var systemFailures []error
