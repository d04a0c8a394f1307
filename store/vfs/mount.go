package vfs

import (
	"errors"
)

// Mount describes the mount that contains the root directory of an FS.
type Mount struct {
	Point  string // path of the mount point, without symbolic links
	IsRoot bool   // the root directory is the mount point itself
	Device string // identifies the file system on this host, until it is unmounted; empty: not known
}

// ErrDetached means that the path of an FS leads to another directory by now, or to none.
var ErrDetached = errors.New("the directory was unmounted, moved or deleted while it was in use")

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
