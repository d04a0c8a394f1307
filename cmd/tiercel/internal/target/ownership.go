package target

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"tiercel/internal/platform"
)

// OwnerDir is the directory that the first backup creates in a target.
const OwnerDir = "owner"

// ownership says who gets access to what a command creates in a directory target. It is taken from the target, and not
// from the process, so that a command of one user cannot lock another one out.
type ownership struct {
	platform.Owner
	known     bool        // false on a system without numeric owners
	groupBits fs.FileMode // the permissions of the group on a directory
}

// ownershipOf follows OwnerDir, or else the target's own directory. That one is often readable by a group that must
// not read backups, so its group counts only if it has the setgid bit, which marks a shared directory.
func ownershipOf(root *os.Root) (ownership, error) {
	info, err := root.Stat(OwnerDir)
	shared := true
	if errors.Is(err, fs.ErrNotExist) {
		info, err = root.Stat(".")
		shared = err == nil && info.Mode()&fs.ModeSetgid != 0
	}
	if err != nil {
		return ownership{}, err
	}
	var o ownership
	o.Owner, o.known = platform.OwnerOf(info)
	if shared {
		o.groupBits = info.Mode() & 0o070
	}
	return o, nil
}

// mkdirAll creates a directory and its parents.
func (o ownership) mkdirAll(root *os.Root, name string) error {
	if name == "." {
		return nil
	}
	if err := o.mkdirAll(root, path.Dir(name)); err != nil {
		return err
	}
	if err := root.Mkdir(name, 0o700); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	dir, err := root.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := o.apply(dir); err != nil {
		_ = root.Remove(name) // the first error matters
		return err
	}
	return nil
}

// apply gives a new file or directory its owner and permissions.
func (o ownership) apply(f *os.File) error {
	if !o.known {
		return nil
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	has, _ := platform.OwnerOf(info)
	// The superuser has created the file in another user's target, who could not read it otherwise.
	if has.User == 0 && o.User != 0 {
		if err := f.Chown(o.User, o.Group); err != nil {
			return fmt.Errorf("run the command as the user %d, who owns the target: %w", o.User, err)
		}
	}
	if o.groupBits == 0 {
		return nil
	}
	// These fail for a user whose access comes from an ACL, and on file systems with fixed permissions. In both cases
	// the file system decides who has access.
	mode := info.Mode() | o.groupBits
	if !info.IsDir() {
		// The bits come from a directory; a file must not become executable.
		mode &^= 0o010
	}
	if has.Group != o.Group {
		_ = f.Chown(-1, o.Group)
	}
	_ = f.Chmod(mode)
	return nil
}
