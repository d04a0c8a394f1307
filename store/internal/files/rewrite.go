package files

import (
	"errors"
	"fmt"
	"path"

	"tiercel/store/vfs"
)

// Rewrite durably replaces the file name with the first end bytes of src. src may be the open descriptor of that file
// after it was deleted, so Rewrite also recreates the directory.
func Rewrite(fsys vfs.FS, src vfs.File, name string, end uint64) error {
	tmp := path.Join(TmpDir, path.Base(name))
	f, err := CreateTmp(fsys, tmp)
	if err != nil {
		return err
	}
	if err = CopyRange(f, src, 0, int64(end)); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = fsys.MkdirAll(path.Dir(name))
	}
	if err == nil {
		err = fsys.Rename(tmp, name)
	}
	if err != nil {
		return errors.Join(err, IgnoreMissing(fsys.Remove(tmp)))
	}
	return fsys.SyncDir(path.Dir(name))
}

// NotPutBack wraps the error of a Rewrite that failed to restore a deleted or replaced file. It returns nil if err is
// nil.
func NotPutBack(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; it could not be restored: %w", vfs.ErrUnlinked, err)
}

// SizeAtLeast returns an error if a file has fewer than end bytes.
func SizeAtLeast(f vfs.File, end uint64) error {
	size, err := f.Size()
	if err == nil && uint64(size) < end {
		err = fmt.Errorf("it has %d of %d bytes", size, end)
	}
	return err
}

// CopyRange copies the bytes [from,to) of src to the same place in dst.
func CopyRange(dst, src vfs.File, from, to int64) error {
	buf := make([]byte, min(WindowBytes, to-from))
	for from < to {
		p := buf[:min(int64(len(buf)), to-from)]
		if err := vfs.ReadFull(src, p, from); err != nil {
			return err
		}
		if _, err := dst.WriteAt(p, from); err != nil {
			return err
		}
		from += int64(len(p))
	}
	return nil
}
