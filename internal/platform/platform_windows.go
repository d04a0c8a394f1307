package platform

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
)

// OpenPlain has no flags on Windows.
const OpenPlain = 0

// Lock waits for an exclusive advisory lock, which ends when f is closed.
func Lock(f *os.File) error { return lock(f, windows.LOCKFILE_EXCLUSIVE_LOCK) }

// TryLock is like Lock, but returns false if another open file holds the lock.
func TryLock(f *os.File) (bool, error) {
	err := lock(f, windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY)
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return false, nil
	}
	return err == nil, err
}

// IsLocked reports whether another open file holds the lock. If none does, f keeps a shared lock, which blocks Lock
// until f is closed.
func IsLocked(f *os.File) bool {
	return errors.Is(lock(f, windows.LOCKFILE_FAIL_IMMEDIATELY), windows.ERROR_LOCK_VIOLATION)
}

// lock locks one byte far beyond the end of the file, because Windows rejects reads and writes of locked bytes.
func lock(f *os.File, flags uint32) error {
	return windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, &windows.Overlapped{OffsetHigh: math.MaxInt32})
}

// OwnerOf returns false, because Windows has no numeric owners.
func OwnerOf(fs.FileInfo) (Owner, bool) { return Owner{}, false }

// Permissions returns only the owner's bits. Go copies them to the others, whatever the access control list says.
func Permissions(info fs.FileInfo) fs.FileMode { return info.Mode() & 0o700 }

// SyncDir does nothing, because Windows cannot flush a directory that was opened for reading.
func SyncDir(*os.File) error { return nil }

// Shell returns a command that runs a line in cmd.exe. When ctx ends, only the shell is killed.
func Shell(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "cmd.exe")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /d /s /c "` + line + `"`}
	return cmd
}
