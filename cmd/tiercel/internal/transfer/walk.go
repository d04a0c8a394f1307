package transfer

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// readDirBatch bounds how many names of one directory are held at a time.
const readDirBatch = 1024

// maxDepth bounds recursion; no path of model.MaxPathBytes is deeper.
const maxDepth = 1024

// local is one file that was found, and the path it goes to.
type local struct {
	name     string
	target   string
	size     int64
	modified time.Time
	stream   bool // a pipe or device: read to its end, once
}

// walker finds the regular files below sources. Read errors are recorded in the tally, and the walk continues.
type walker struct {
	follow bool
	strict bool // a special file is a failure
	tally  *tally
}

// all yields the files of every source.
func (w *walker) all(sources []string, dst string) iter.Seq2[local, error] {
	return func(yield func(local, error) bool) {
		for _, source := range sources {
			if !w.source(source, remoteTarget(source, dst), yield) {
				return
			}
		}
	}
}

// source walks one command-line argument, and follows it if it is a symbolic link.
func (w *walker) source(source, target string, yield func(local, error) bool) bool {
	info, err := os.Stat(source)
	switch {
	case err != nil:
		w.tally.fail(source, plain(err))
	case info.IsDir():
		return w.directory(filepath.Clean(source), target, []fs.FileInfo{info}, yield)
	case info.Mode()&fs.ModeSocket != 0:
		w.tally.fail(source, errors.New("a socket has no content that could be stored"))
	// A pipe or device is read if it is an argument of the command, but never within a directory; see entry.
	case !info.Mode().IsRegular():
		return yield(local{name: source, target: target, stream: true}, nil)
	default:
		return yield(local{name: source, target: target, size: info.Size(), modified: info.ModTime()}, nil)
	}
	return true
}

// directory walks one directory. above has it and its ancestors, to detect a loop of symbolic links. Like source and
// entry, it returns false only if yield has ended the walk.
func (w *walker) directory(dir, target string, above []fs.FileInfo, yield func(local, error) bool) bool {
	if len(above) > maxDepth {
		w.tally.fail(dir, fmt.Errorf("more than %d directories deep", maxDepth))
		return true
	}
	f, err := os.Open(dir)
	if err != nil {
		w.tally.fail(dir, plain(err))
		return true
	}
	defer f.Close()
	for {
		entries, err := f.ReadDir(readDirBatch)
		for _, e := range entries {
			if !w.entry(filepath.Join(dir, e.Name()), target+"/"+e.Name(), e.Type(), above, yield) {
				return false
			}
		}
		if err == io.EOF {
			return true
		}
		if err != nil {
			w.tally.fail(dir, plain(err))
			return true
		}
	}
}

func (w *walker) entry(name, target string, kind fs.FileMode, above []fs.FileInfo, yield func(local, error) bool) bool {
	if isTemporary(filepath.Base(name)) {
		w.tally.note("skipped %s, which belongs to an unfinished download", shown(name))
		return true
	}
	stat := os.Lstat
	if kind&fs.ModeSymlink != 0 {
		if !w.follow {
			w.tally.skip(1, 0)
			return true
		}
		stat = os.Stat
	}
	info, err := stat(name)
	switch {
	case err != nil:
		w.tally.fail(name, plain(err))
	case info.IsDir():
		if slices.ContainsFunc(above, func(a fs.FileInfo) bool { return os.SameFile(a, info) }) {
			w.tally.fail(name, errors.New("a symlink to a directory above it: following it would never end"))
			return true
		}
		// The limited capacity makes append copy, so sibling directories do not share the slice.
		return w.directory(name, target, append(above[:len(above):len(above)], info), yield)
	case !info.Mode().IsRegular() && w.strict:
		w.tally.fail(name, errors.New("a release cannot have a pipe, socket or device; move it out of the directory"))
	case !info.Mode().IsRegular():
		w.tally.skip(0, 1)
	default:
		return yield(local{name: name, target: target, size: info.Size(), modified: info.ModTime()}, nil)
	}
	return true
}

// plain strips the file name and the system call from a file error, because the name is printed separately.
func plain(err error) error {
	var pathErr *fs.PathError
	var linkErr *os.LinkError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("there is no such file or directory")
	case errors.As(err, &pathErr):
		return pathErr.Err
	case errors.As(err, &linkErr):
		return linkErr.Err
	}
	return err
}
