package lsm

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tiercel/store/kv"
)

// Options configure a Dir.
type Options struct {
	Path string
	FS   vfs.FS // nil: the real file system
	// CacheBytes limits the block cache and the write buffers together.
	CacheBytes int64
	// OpenFiles limits the open files of one index; 0: 512. There is about one file for 30,000 rows.
	OpenFiles int
	// Tables are non-empty key prefixes, in order. Their rows are read from disk. All other rows are also in memory, in
	// buntdb.
	Tables []string
	Log    *slog.Logger
}

// Dir is a directory of indexes, each in a subdirectory with an ascending number. There are two while a new index is
// built to replace the one in use.
type Dir struct {
	opt       Options
	user      atomic.Uint64 // number of the newest one
	blocked   atomic.Int32  // writes that wait for room on the disk
	stopping  atomic.Bool   // writes are no longer throttled
	impatient bool          // a full disk is a failure

	mu      sync.Mutex // held during Open and Create
	indexes []*index   // that may be open
	newest  uint64     // number of an index; none is used twice, because Close removes its directory late
}

// NewDir returns a Dir without touching the disk.
func NewDir(opt Options) *Dir {
	if opt.FS == nil {
		opt.FS = vfs.Default
	}
	return &Dir{opt: opt}
}

// Attach returns the Store for a new user. All further operations of earlier users fail, also those in progress.
func (d *Dir) Attach() kv.Store { return user{d, d.user.Add(1)} }

// DiskFull reports whether an index waits for room on the disk. It is safe for concurrent use.
func (d *Dir) DiskFull() bool { return d.blocked.Load() > 0 }

// Unthrottle lets all writes pass from now on, so that a user that waits for a full disk can stop.
func (d *Dir) Unthrottle() { d.stopping.Store(true) }

// Close closes all indexes. Their user must have stopped.
func (d *Dir) Close() error {
	return user{d, d.user.Add(1)}.exclusively(d.closeAll)
}

func (d *Dir) closeAll() (err error) {
	for _, x := range d.indexes {
		err = errors.Join(err, x.Close())
	}
	d.indexes = nil
	return err
}

// numbers returns the numbers of the indexes on disk, in ascending order, and the names of the other entries.
func (d *Dir) numbers() (numbers []uint64, others []string, err error) {
	names, err := d.opt.FS.List(d.opt.Path)
	if errors.Is(err, fs.ErrNotExist) { // Pebble creates it with the first index, and syncs its parent
		return nil, nil, nil
	}
	for _, name := range names {
		// A name such as 007 is no index: path would not lead back to it.
		if n, err := strconv.ParseUint(name, 10, 63); err == nil && name == strconv.FormatUint(n, 10) {
			numbers = append(numbers, n)
		} else {
			others = append(others, name)
		}
	}
	slices.Sort(numbers)
	return numbers, others, err
}

const dirMode = 0o750

func (d *Dir) path(number uint64) string {
	return d.opt.FS.PathJoin(d.opt.Path, strconv.FormatUint(number, 10))
}

// user implements kv.Store.
type user struct {
	*Dir
	number uint64
}

// replaced reports whether Attach or Close was called since this user attached.
func (u user) replaced() bool { return u.user.Load() != u.number }

func (u user) exclusively(do func() error) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.replaced() {
		return kv.ErrClosed
	}
	return do()
}

// Open implements kv.Store.
func (u user) Open(use func(kv.Stored, []byte) error) error {
	return u.exclusively(func() error {
		_ = u.closeAll() // what they could not flush is replayed
		numbers, others, err := u.numbers()
		if err != nil {
			return err
		}
		// These include the directories that Invalidate has renamed.
		for _, name := range others {
			u.remove(u.opt.FS.PathJoin(u.opt.Path, name))
		}
		// Try the newest index first. An incomplete one is removed, and the next older one is tried. After any other
		// result, including an error, the remaining older ones are removed.
		err = kv.ErrNoIndex
		for _, number := range slices.Backward(numbers) {
			if !errors.Is(err, kv.ErrNoIndex) {
				u.remove(u.path(number))
				continue
			}
			err = u.with(number, true, func(x *index) error {
				// An index is incomplete if it has no stored state, as after a crash while it was being filled.
				state, complete := x.resume()
				if !complete {
					return kv.ErrNoIndex
				}
				return use(x, state)
			})
		}
		return err
	})
}

// Create implements kv.Store.
func (u user) Create(fill func(kv.Stored) error) error {
	return u.exclusively(func() error {
		numbers, _, err := u.numbers()
		if err != nil {
			return err
		}
		u.indexes = slices.DeleteFunc(u.indexes, func(x *index) bool { return x.closed.Load() })
		// The indexes that are open stay so: the one in use serves reads while fill builds its successor.
		return u.with(slices.Max(append(numbers, u.newest))+1, false, func(x *index) error { return fill(x) })
	})
}

// with opens or creates an index and calls fn. It removes the index after any error, unless its user was replaced. The
// failure of a replaced user says nothing about the index, which the next user may still open.
func (u user) with(number uint64, exists bool, fn func(*index) error) error {
	u.newest = max(u.newest, number)
	x, err := openIndex(u, number, exists)
	if err != nil {
		if u.replaced() {
			return kv.ErrClosed
		}
		u.remove(u.path(number))
		return fmt.Errorf("open %s: %w", u.path(number), err)
	}
	u.indexes = append(u.indexes, x)
	if failure := kv.Try(func() { err = fn(x) }); failure != nil {
		err = fmt.Errorf("%s: %w", u.path(number), failure) // unwrapped, Pebble's errors are logged with their stacks
	}
	if err != nil && !u.replaced() {
		x.Invalidate()
		_ = x.Close()
	}
	return err
}

func (d *Dir) remove(path string) {
	if err := d.opt.FS.RemoveAll(path); err != nil {
		d.opt.Log.Warn("an unused index could not be removed", "error", err)
	}
}
