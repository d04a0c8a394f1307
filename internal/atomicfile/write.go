package atomicfile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"tiercel/cluster/model"
	"tiercel/internal/platform"
)

// Write calls fill with a temporary file of mode 0600 in the directory of target. If fill succeeds, the file becomes
// target, and both its content and its name are durable. Otherwise it is removed.
func Write(target string, fill func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(target), "."+filepath.Base(target)+".*.partial")
	if err != nil {
		return model.Errorf(model.CodeUnavailable, "", "cannot create a file in the directory of %s: %w", target, err)
	}
	defer os.Remove(f.Name()) // does nothing after the rename
	if err = fill(f); err == nil {
		err = f.Sync()
	}
	closeErr := f.Close()
	if err := cmp.Or(err, closeErr); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), target); err != nil {
		return model.Errorf(model.CodeUnavailable, "", "cannot rename the temporary file to %s: %w", target, err)
	}
	return SyncDir(filepath.Dir(target))
}

// SyncDir makes the names in a directory durable.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(platform.SyncDir(dir), dir.Close())
}

// Replace is Write with a text and a mode. An existing file keeps its owner and group.
func Replace(path string, text []byte, mode os.FileMode) error {
	return Write(path, func(f *os.File) error {
		if err := errors.Join(keepOwner(f, path), f.Chmod(mode)); err != nil {
			return err
		}
		_, err := f.Write(text)
		return err
	})
}

// keepOwner gives f the owner and group of the file that it replaces. Otherwise a node that runs as its own user could
// not read the file after root has edited it, and would continue to accept a revoked token.
func keepOwner(f *os.File, replaced string) error {
	info, err := os.Stat(replaced)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	old, known := platform.OwnerOf(info)
	if !known {
		return nil
	}
	// A sandbox, such as that of the systemd unit, may forbid the call even if it changes nothing.
	if created, err := f.Stat(); err == nil {
		if owner, _ := platform.OwnerOf(created); owner.User == old.User && owner.Group == old.Group {
			return nil
		}
	}
	err = f.Chown(old.User, old.Group)
	// Only root can give a file away. A failure is harmless if this user owns the old file and nobody reads it through
	// its group: then only the group changes, and no reader loses access.
	needsGroup := info.Mode()&0o044 == 0o040
	if err != nil && (old.User != os.Geteuid() || needsGroup) {
		return fmt.Errorf("it would lose its owner or group; edit it as root: %w", err)
	}
	return nil
}
