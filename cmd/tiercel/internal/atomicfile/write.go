package atomicfile

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"tiercel/cluster/model"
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
	if err := cmp.Or(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), target); err != nil {
		return model.Errorf(model.CodeUnavailable, "", "cannot rename the temporary file to %s: %w", target, err)
	}
	dir, err := os.Open(filepath.Dir(target))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
