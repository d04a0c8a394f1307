//go:build !linux

package vfs

import "golang.org/x/sys/unix"

// fdatasync falls back to fsync.
func fdatasync(fd int) error { return unix.Fsync(fd) }

func fallocate(int, int64, int64) error { return unix.ENOTSUP }

// startWriteback does nothing: only Linux has a call for it.
func startWriteback(int, int64, int64) {}

// deviceUnder returns nil: only the counters of Linux are supported.
func deviceUnder(string) func() deviceCounters { return nil }

// setDirect fails: direct I/O is supported only on Linux.
func setDirect(int, bool) error { return unix.ENOTSUP }

func preferHugePages([]byte) {}

// isMountRoot returns false, so only a change of the device reveals a mount point.
func isMountRoot(string) bool { return false }

var systemFailures []error
