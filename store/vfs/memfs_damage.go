package vfs

import (
	"cmp"
	"io/fs"
)

// Damage silently inverts one byte of a file, to simulate corruption on disk.
func (m *MemFS) Damage(name string, offset int64) error {
	return m.do("damage", name, false, func() error {
		inode, err := m.find(name)
		if err != nil || offset < 0 || offset >= int64(len(inode.data)) {
			return cmp.Or(err, fs.ErrInvalid)
		}
		inode.data[offset] ^= 0xff
		return nil
	})
}
