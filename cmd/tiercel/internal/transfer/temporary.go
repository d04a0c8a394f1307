package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tiercel/internal/platform"
)

// Commands that write local files keep unfinished ones in the same directory, under names that are the same in each
// run. A stored file with such a name would be mistaken for the unfinished content of another file. So these names are
// reserved: no download writes a stored file under one, and no upload of a directory stores one.
const (
	temporaryPrefix = ".tiercel-"
	partSuffix      = ".part"
	// extractSuffix was used by "backup extract" of release 0.1.
	extractSuffix = ".tmp"
)

// TemporaryName returns a reserved name for an unfinished file or directory.
func TemporaryName(id string) string { return temporaryPrefix + id + partSuffix }

// CreateTemporary creates and locks an empty file in dir, and returns it with its name. The name follows from id, so
// the file replaces what a killed run has left. If another process is writing that file, the name gets a number.
// Closing the file releases the lock, so the caller must rename or remove it first.
func CreateTemporary(root *os.Root, dir, id string, mode fs.FileMode) (*os.File, string, error) {
	name := filepath.Join(dir, TemporaryName(id))
	for n := 1; ; n++ {
		removeAbandoned(root, name)
		f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		if err == nil {
			// Until it is locked, another process can take the file for an abandoned one. On a file system without
			// locks none does, so an error is harmless.
			if mine, err := lockTemporary(root, name, f); mine || err != nil {
				return f, name, nil //nolint:nilerr // see above
			}
			_ = f.Close() // the other process removes it
		} else if !errors.Is(err, fs.ErrExist) {
			return nil, "", err
		}
		name = filepath.Join(dir, TemporaryName(fmt.Sprint(id, "-", n)))
	}
}

// removeAbandoned removes a temporary file, unless another process is writing it. It ignores errors.
func removeAbandoned(root *os.Root, name string) {
	f, err := root.OpenFile(name, os.O_RDWR|platform.OpenPlain, 0) // NFS locks only files that are open for writing
	// CreateTemporary gives a file its final mode, which may be read-only.
	if errors.Is(err, fs.ErrPermission) {
		f, err = root.OpenFile(name, os.O_RDONLY|platform.OpenPlain, 0)
	}
	if err != nil {
		return
	}
	defer f.Close()
	if mine, _ := lockTemporary(root, name, f); mine {
		_ = root.Remove(name)
	}
}

// lockTemporary reports whether this process alone writes an open file, and the file still has its name: another
// process may have finished it meanwhile.
func lockTemporary(root *os.Root, name string, f *os.File) (bool, error) {
	if ok, err := platform.TryLock(f); err != nil || !ok {
		return false, err
	}
	held, err := f.Stat()
	if err != nil {
		return false, err
	}
	named, err := root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && os.SameFile(held, named), err
}

// isTemporary reports whether some file system takes one element of a path for a reserved name.
func isTemporary(element string) bool {
	element = strings.TrimRight(fold(element), ". ") // Windows ignores these at the end
	return strings.HasPrefix(element, temporaryPrefix) &&
		(strings.HasSuffix(element, partSuffix) || strings.HasSuffix(element, extractSuffix))
}

// checkNotTemporary returns an error if a relative path is a reserved name, or is below one.
func checkNotTemporary(name string) error {
	if slices.ContainsFunc(strings.Split(filepath.ToSlash(name), "/"), isTemporary) {
		return fmt.Errorf("%s has a name that is reserved for unfinished downloads; rename the stored file with "+
			"'tiercel mv', or write it to standard output", shown(name))
	}
	return nil
}
