package datadir

import (
	"errors"
	"path"

	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// ProbeSync writes a small file, syncs it and removes it, so that the caller can measure the time.
func ProbeSync(fsys vfs.FS) error {
	name := path.Join(files.TmpDir, "sync")
	if err := files.WriteTmp(fsys, name, []byte("how fast is this disk?\n")); err != nil {
		return err
	}
	return fsys.Remove(name)
}

// ProbeDisk writes a small file, makes it durable with its name, and removes it. It returns an error if the disk cannot
// do that.
func ProbeDisk(fsys vfs.FS) error {
	name := path.Join(files.TmpDir, "probe")
	if err := files.WriteTmp(fsys, name, []byte("is this disk writable?\n")); err != nil {
		return err
	}
	return errors.Join(fsys.SyncDir(files.TmpDir), fsys.Remove(name))
}

// IdentityFile returns the name of a file that every data directory has, or else one that every other disk has.
func IdentityFile(dataDir bool) string {
	if dataDir {
		return nodeFile
	}
	return diskFile
}
