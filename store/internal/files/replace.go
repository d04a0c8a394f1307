package files

import (
	"cmp"
	"errors"
	"io/fs"
	"path"

	"tiercel/store/vfs"
)

// Replace puts data at name atomically: a file in tmp/, fsync, rename, fsync of the directory. When it returns nil the
// content is durable; when it fails, the old content or the new is there, whole. The temporary file has the base name
// of name, so concurrent calls must use different base names.
func Replace(fsys vfs.FS, name string, data []byte) error {
	tmp := path.Join(TmpDir, path.Base(name))
	if err := WriteTmp(fsys, tmp, data); err != nil {
		return err
	}
	if err := fsys.Rename(tmp, name); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

// WriteTmp writes and syncs a file in tmp/, replacing any leftover of an earlier attempt.
func WriteTmp(fsys vfs.FS, tmp string, data []byte) error {
	f, err := CreateTmp(fsys, tmp)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil {
		err = f.Sync()
	}
	closeErr := f.Close()
	if err = cmp.Or(err, closeErr); err != nil {
		// Free the space now. If that fails, the next start removes the file.
		return errors.Join(err, IgnoreMissing(fsys.Remove(tmp)))
	}
	return nil
}

// CreateTmp creates a file in tmp/, replacing any leftover of an earlier attempt.
func CreateTmp(fsys vfs.FS, tmp string) (vfs.File, error) {
	f, err := fsys.Create(tmp)
	if errors.Is(err, fs.ErrExist) {
		if err := fsys.Remove(tmp); err != nil {
			return nil, err
		}
		f, err = fsys.Create(tmp)
	}
	return f, err
}

// IgnoreMissing returns nil if err says that a file does not exist, else err.
func IgnoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ListIfExists lists a directory. A missing one is empty.
func ListIfExists(fsys vfs.FS, dir string) ([]string, error) {
	names, err := fsys.List(dir)
	return names, IgnoreMissing(err)
}

// SyncDir makes the entries of a directory durable, and returns a coded error if it cannot.
func SyncDir(fsys vfs.FS, op, dir string) error {
	return Unavailable(fsys.SyncDir(dir), op, "%s/ cannot be synced", dir)
}
