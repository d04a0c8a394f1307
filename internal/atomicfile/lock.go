package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"tiercel/internal/platform"
)

// lockSuffix names the file that is locked: the file itself is replaced by an edit,
// and a lock on the old one would keep nobody out.
const lockSuffix = ".lock"

// Lock waits until nobody else edits a file, and returns its path without symbolic links. The lock ends with the
// process, so a lock file that is left behind means nothing.
func Lock(path string) (target string, unlock func(), err error) {
	if path, err = behind(path); err != nil {
		return "", nil, err
	}
	f, err := os.OpenFile(path+lockSuffix, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return "", nil, err
	}
	if err := platform.Lock(f); err != nil {
		return "", nil, errors.Join(err, f.Close())
	}
	return path, func() { _ = f.Close() }, nil // it holds nothing but the lock
}

// behind resolves symbolic links. A missing file is fine, but a dangling link is an error.
func behind(path string) (string, error) {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return path, nil
	}
	target, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%s is a link to a file that is not there; make that file or remove the link", path)
	}
	return target, err
}
