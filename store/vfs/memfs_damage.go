package vfs

import "io/fs"

// Damage silently inverts one byte of a file, to simulate corruption on disk.
func (m *MemFS) Damage(name string, offset int64) error {
	return m.do("damage", name, false, func() error {
		dir, _, base, err := m.lookup(name)
		if err != nil {
			return err
		}
		inode := dir.current[base]
		switch {
		case inode == nil:
			return fs.ErrNotExist
		case offset < 0 || offset >= int64(len(inode.data)):
			return fs.ErrInvalid
		}
		inode.data[offset] ^= 0xff
		return nil
	})
}
