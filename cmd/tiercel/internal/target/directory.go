package target

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/time/rate"
)

// directory is a target in the file system. No symbolic link leads out of it.
type directory struct {
	path  string
	limit *rate.Limiter
}

// Unfinished ends the name of what an interrupted Put leaves in a directory.
const Unfinished = ".tmp"

// Put implements Target.
func (d *directory) Put(ctx context.Context, name string, data []byte) error {
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	root, err := os.OpenRoot(d.path)
	if err != nil {
		return err
	}
	defer root.Close()
	f, err := create(root, name+Unfinished)
	if err != nil {
		return err
	}
	var content io.Reader = bytes.NewReader(data)
	if d.limit.Limit() != rate.Inf {
		content = &paced{content, ctx, d.limit, func() {}}
	}
	_, err = io.Copy(f, content)
	syncErr := f.Sync()
	closeErr := f.Close()
	if err = cmp.Or(err, syncErr, closeErr); err != nil {
		_ = root.Remove(name + Unfinished) // otherwise a prune does
		return err
	}
	err = root.Rename(name+Unfinished, name)
	// Any directory on the path may be new, so all of them are synced.
	for ; err == nil && name != "."; name = path.Dir(name) {
		err = syncDir(root, path.Dir(name))
	}
	return err
}

// create returns a new, empty file. It never opens an existing one: another user may have put a link to a file of the
// superuser there.
func create(root *os.Root, name string) (*os.File, error) {
	owner, err := ownershipOf(root)
	if err != nil {
		return nil, err
	}
	if err := owner.mkdirAll(root, path.Dir(name)); err != nil {
		return nil, err
	}
	_ = root.Remove(name) // if it stays, the next line fails
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if err := owner.apply(f); err != nil {
		return nil, errors.Join(err, f.Close(), root.Remove(name))
	}
	return f, nil
}

func syncDir(root *os.Root, name string) error {
	f, err := root.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); !isAny(err, syscall.EINVAL, errors.ErrUnsupported) { // some network file systems cannot
		return err
	}
	return nil
}

func isAny(err error, causes ...error) bool {
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// ReadAt implements Target.
func (d *directory) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	root, err := os.OpenRoot(d.path)
	if err != nil {
		return err
	}
	defer root.Close()
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe must not block
	if err == nil {
		defer f.Close()
		_, err = io.ReadFull(&paced{io.NewSectionReader(f, offset, int64(len(buf))), ctx, d.limit, func() {}}, buf)
	}
	// The listed errors concern only this object. File systems report a bad sector as EIO, and a bad checksum as EIO or
	// EBADMSG.
	if !isAny(err, fs.ErrNotExist, io.EOF, io.ErrUnexpectedEOF, syscall.EIO, syscall.EBADMSG, syscall.EISDIR) {
		return err
	}
	return fmt.Errorf("%s is %w (%w)", name, ErrUnreadable, err)
}

// List implements Target.
func (d *directory) List(ctx context.Context, dir string) (objects []Object, _ error) {
	err := fs.WalkDir(os.DirFS(d.path), dir, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			var info fs.FileInfo
			if info, err = entry.Info(); err == nil {
				objects = append(objects, Object{name, info.Size(), info.ModTime()})
			}
		}
		// A directory that does not exist yet is empty, and a concurrent command may remove files during the walk.
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return ctx.Err()
	})
	return objects, err
}

// Delete implements Target. It syncs, because a manifest must not come back after its packs are gone. Packs and
// indexes, which are one level deeper, are not synced: if one comes back, the next prune deletes it.
func (d *directory) Delete(_ context.Context, name string) error {
	root, err := os.OpenRoot(d.path)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.Remove(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if strings.Count(name, "/") > 1 {
		_ = root.Remove(path.Dir(name)) // it succeeds after the last pack of a backup
		return nil
	}
	return syncDir(root, path.Dir(name))
}
