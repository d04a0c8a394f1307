//go:build unix

package platform

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
)

// OpenPlain has the flags with which opening a file neither follows a symbolic link nor waits for a named pipe.
const OpenPlain = syscall.O_NOFOLLOW | syscall.O_NONBLOCK

// Lock waits for an exclusive advisory lock, which ends when f is closed.
func Lock(f *os.File) error { return flock(f, syscall.LOCK_EX) }

// TryLock is like Lock, but returns false if another open file holds the lock.
func TryLock(f *os.File) (bool, error) {
	err := flock(f, syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}

// IsLocked reports whether another open file holds the lock. If none does, f keeps a shared lock, which blocks Lock
// until f is closed.
func IsLocked(f *os.File) bool {
	return errors.Is(flock(f, syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

func flock(f *os.File, how int) error {
	for {
		if err := syscall.Flock(int(f.Fd()), how); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// OwnerOf returns false if the system has no numeric owners.
func OwnerOf(info fs.FileInfo) (Owner, bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return Owner{}, false
	}
	return Owner{User: int(stat.Uid), Group: int(stat.Gid), Links: int(stat.Nlink)}, true
}

// Permissions returns the permission bits of a file, for the check whether other users have access to it.
func Permissions(info fs.FileInfo) fs.FileMode { return info.Mode().Perm() }

// SyncDir makes the names in an open directory durable.
func SyncDir(dir *os.File) error { return dir.Sync() }

// Shell returns a command that runs a line in the system's shell. When ctx ends, the shell and its children are killed.
func Shell(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", line)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}
