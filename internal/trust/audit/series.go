package audit

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"tiercel/internal/atomicfile"
	"tiercel/internal/env"
)

// series is a log file with its rotated predecessors. Its lines are ordered by their sequence. It keeps no file open,
// so a file that is moved or removed is created again for the next line.
type series struct {
	key
	env    env.Env
	path   string
	size   atomic.Int64 // limit of all its files
	newest atomic.Int64 // no line has a higher sequence

	mu sync.Mutex // held while the files are changed
}

// append adds lines, and rotates the file whenever it is full, unless that would remove protected records.
func (s *series) append(lines [][]byte, durable bool) error {
	for len(lines) > 0 {
		limit := s.size.Load() / seriesFiles
		// A rotation would overwrite the oldest file. While that is protected, the current file grows without a limit.
		if s.protects(seriesFiles - 1) {
			limit = math.MaxInt64
		}
		written, err := s.fill(lines, durable, limit)
		if lines = lines[written:]; err == nil && len(lines) > 0 {
			err = s.rotate()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// protects reports whether the n-th file has records that must not be removed yet.
func (s *series) protects(n int) bool {
	if s.class != changes && s.class != watched {
		return false
	}
	info, err := os.Stat(numbered(s.path, n))
	return err == nil && s.env.Now().Sub(info.ModTime()) < protectedFor
}

// fill appends as many lines as the current file has room for. An empty file takes at least one.
func (s *series) fill(lines [][]byte, durable bool, limit int64) (written int, err error) {
	f, err := os.OpenFile(s.path, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	// An empty file may have just been created, after a rotation or together with its directory. Its name is made
	// durable before the first line, so that a failure leaves the file empty and the next call tries again.
	if durable && info.Size() == 0 {
		dir := filepath.Dir(s.path)
		if err := errors.Join(atomicfile.SyncDir(dir), atomicfile.SyncDir(filepath.Dir(dir))); err != nil {
			return 0, err
		}
	}
	var text []byte
	if last := make([]byte, 1); info.Size() > 0 {
		if _, err := f.ReadAt(last, info.Size()-1); err != nil || last[0] != '\n' {
			text = append(text, '\n') // a crash has cut the last line short
		}
	}
	for _, line := range lines {
		if used := info.Size() + int64(len(text)); used > 0 && used+int64(len(line)) > limit {
			break
		}
		text = append(text, line...)
		written++
	}
	if _, err = f.Write(text); err == nil && durable {
		err = f.Sync()
	}
	return written, err
}

// rotate moves every file up by one, and overwrites the oldest.
func (s *series) rotate() error {
	for n := seriesFiles - 2; n >= 0; n-- {
		if err := os.Rename(numbered(s.path, n), numbered(s.path, n+1)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return s.trim()
}

// trim removes the oldest lines of a series that is too large, because its size was lowered or its lines are long. It
// leaves room for the current file to fill.
func (s *series) trim() error {
	room := s.size.Load()
	for n := range seriesFiles {
		path := numbered(s.path, n)
		used := int64(0)
		if info, err := os.Stat(path); err == nil {
			used = info.Size()
		}
		if used > room && !s.protects(n) {
			if err := keepEnd(path, used, room); err != nil {
				return err
			}
		}
		// The current file counts with the size at which it will be rotated, even if it is still smaller.
		if n == 0 {
			used = max(used, room/seriesFiles)
		}
		room = max(0, room-used)
	}
	return nil
}

// keepEnd reduces a file of `used` bytes to the lines in its last bytes.
func keepEnd(path string, used, size int64) error {
	if size == 0 {
		return os.Remove(path)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	// Read one more byte, so that cutting at the first newline keeps a line that begins exactly at the limit.
	text := make([]byte, size+1)
	if _, err := f.ReadAt(text, used-size-1); err != nil {
		return err
	}
	_, text, _ = bytes.Cut(text, []byte("\n"))
	return atomicfile.Replace(path, text, 0o600)
}

// numbered is the name of the n-th file of a series, 0 being the newest.
func numbered(name string, n int) string {
	if n == 0 {
		return name
	}
	return fmt.Sprintf("%s.%d", name, n)
}
