package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// target is the local file of a download. An existing file keeps its mode, its owner, and its symbolic and hard links.
type target struct {
	below *os.Root
	path  string      // relative to below; never a link
	old   fs.FileInfo // of the file that is there; nil: none
}

func (t *target) String() string { return shown(filepath.Join(t.below.Name(), t.path)) }

// newTarget returns an error if the file at name cannot be written.
// It opens an existing file for writing as a test, because the final rename would also replace a read-only one. If that
// test fails, the returned target is valid, too.
func newTarget(root *os.Root, name string) (target, error) {
	t := target{below: root, path: name}
	info, err := root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		if t.path, err = follow(root, name); err != nil {
			return t, fmt.Errorf("%s is a link, and %w", &t, err)
		}
		info, err = root.Lstat(t.path)
	}
	switch {
	case err != nil:
		return t, fmt.Errorf("cannot write %s: %w", &t, plain(err))
	case info.IsDir():
		return t, fmt.Errorf("cannot write %s: there is a directory of this name", &t)
	case !info.Mode().IsRegular():
		return t, fmt.Errorf("cannot write %s: it is a pipe, socket or device", &t)
	}
	t.old = info
	f, err := root.OpenFile(t.path, os.O_WRONLY, 0)
	if errors.Is(err, syscall.ETXTBSY) { // a program that runs: it can be replaced
		return t, nil
	}
	if err != nil {
		return t, fmt.Errorf("cannot write %s: %w", &t, plain(err))
	}
	return t, f.Close()
}

// follow returns where the link at name leads, relative to root, which it must not leave.
func follow(root *os.Root, name string) (string, error) {
	to, err := filepath.EvalSymlinks(filepath.Join(root.Name(), name))
	if err != nil {
		return name, errors.New("its target does not exist")
	}
	base, err := filepath.EvalSymlinks(root.Name())
	if err != nil {
		return name, plain(err)
	}
	if base, err = filepath.Abs(base); err != nil {
		return name, err
	}
	if to, err = filepath.Abs(to); err != nil {
		return name, err
	}
	rel, err := filepath.Rel(base, to)
	if err != nil || !filepath.IsLocal(rel) {
		return name, fmt.Errorf("leads out of %s", shown(root.Name()))
	}
	return rel, nil
}

// partMode returns the mode of the part file. It is no more readable than the file that it replaces.
func (t *target) partMode() fs.FileMode {
	if t.old == nil {
		return 0o666
	}
	return t.old.Mode().Perm() | 0o200
}
