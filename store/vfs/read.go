package vfs

import (
	"errors"
	"io"
	"strings"
)

// ReadFile reads a whole file of at most limit bytes.
func ReadFile(fsys FS, name string, limit int64) ([]byte, error) {
	f, err := fsys.OpenReadOnly(name)
	if err != nil {
		return nil, err
	}
	data, err := readAll(f, limit)
	return data, errors.Join(err, f.Close())
}

func readAll(f File, limit int64) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, ErrTooLong
	}
	data := make([]byte, size)
	if err := ReadFull(f, data, 0); err != nil {
		return nil, err
	}
	return data, nil
}

// ErrTooLong is the error of ReadFile for a file beyond its limit.
var ErrTooLong = errors.New("the file is longer than it may be")

// ReadFull reads all of p; io.ErrUnexpectedEOF when the file is too short.
func ReadFull(r io.ReaderAt, p []byte, off int64) error {
	n, err := r.ReadAt(p, off)
	switch {
	// A ReaderAt may return io.EOF together with all the bytes, if they end at the end of the file.
	case n == len(p):
		return nil
	case err == io.EOF || err == nil:
		return io.ErrUnexpectedEOF
	}
	return err
}

// A lock file says who holds it, or held it last: "process 1234 on host-a".
const (
	holderMark  = "process "
	maxLockFile = 1 << 10
)

// LockHolder returns the current or last holder recorded in a lock file, or "" if there is none.
func LockHolder(fsys FS, name string) string {
	text, err := ReadFile(fsys, name, maxLockFile)
	if err != nil || !strings.HasPrefix(string(text), holderMark) {
		return ""
	}
	return strings.TrimSpace(string(text))
}
