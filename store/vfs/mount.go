package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Mount describes the mount that contains the root directory of an FS.
type Mount struct {
	Point  string // path of the mount point, without symbolic links
	IsRoot bool   // the root directory is the mount point itself
	Device string // identifies the file system on this host, until it is unmounted; empty: not known
}

// ErrDetached means that the path of an FS leads to another directory by now, or to none.
var ErrDetached = errors.New("the directory was unmounted, moved or deleted while it was in use")

// Attached implements FS.
func (d *DirFS) Attached() error {
	err := d.dir.Linked()
	if errors.Is(err, ErrUnlinked) {
		return &fs.PathError{Op: "check", Path: d.root, Err: ErrDetached}
	}
	return err
}

// Mount implements FS.
func (d *DirFS) Mount() (Mount, error) {
	root, err := filepath.EvalSymlinks(d.root)
	if err != nil {
		return Mount{}, err
	}
	point, device := root, deviceOf(d.dir.opened)
	for ; point != filepath.Dir(point) && !isMountRoot(point); point = filepath.Dir(point) {
		parent, err := os.Stat(filepath.Dir(point))
		if err != nil {
			return Mount{}, err
		}
		if deviceOf(parent) != device {
			break
		}
	}
	return Mount{Point: point, IsRoot: point == root, Device: device}, d.Attached()
}

func deviceOf(info fs.FileInfo) string {
	device := uint64(info.Sys().(*syscall.Stat_t).Dev) //nolint:unconvert // it is another type on other systems
	return fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device))
}

// SetMount sets the result of Mount. Crash and Copy keep it.
func (m *MemFS) SetMount(mount Mount) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mount = mount
}

// SetDetached simulates a lazy unmount, or undoes it.
func (m *MemFS) SetDetached(detached bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.detached = detached
}

// Attached implements FS.
func (m *MemFS) Attached() error {
	_, err := m.Mount()
	return err
}

// Mount implements FS.
func (m *MemFS) Mount() (mount Mount, _ error) {
	err := m.do("check", ".", false, func() error {
		if m.detached {
			return ErrDetached
		}
		mount = m.mount
		return nil
	})
	return mount, err
}

// Close implements FS. It does nothing, so that a test can use the file system again.
func (m *MemFS) Close() error { return nil }
