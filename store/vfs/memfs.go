package vfs

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// ErrCrashed is what every operation on a MemFS returns once it has crashed.
var ErrCrashed = errors.New("the simulated machine has crashed")

// memDefaultCapacity is the size that Usage reports if no capacity is set.
const memDefaultCapacity = 1 << 40

// MemFS is a file system in memory that tracks what a crash may lose: contents since the last good Sync, and directory
// entries since the last SyncDir of their directory. Crash (memfs_crash.go) returns the state after a crash. It is safe
// for concurrent use, and the same calls with the same seed do the same things. Directories cannot be renamed.
type MemFS struct {
	mu       sync.Mutex
	random   *rand.Rand
	dirs     map[string]*memDir // by path; "." is the root
	pending  []memEntryOp       // entry changes not yet durable, oldest first
	locks    map[string]bool
	used     int64
	capacity int64 // 0: unlimited
	mount    Mount
	detached bool

	transferred int64 // bytes read and written

	crashed   bool
	mutations int64 // mutating operations so far
	crashIn   int   // the crashIn-th mutating operation from now crashes; 0: none
	onCrash   func()
	syncFails []memSyncFail
}

// memDir holds a directory's entries as they are and as a power loss leaves them.
type memDir struct{ current, durable map[string]*memInode }

// memEntryOp is one create (to), remove (from) or rename (both). Each half is
// durable once its directory is synced.
type memEntryOp struct {
	fromDir, fromName string // fromName empty: no such half, or already durable
	toDir, toName     string
	inode             *memInode
}

type memSyncFail struct {
	match string
	left  int
}

// NewMemFS makes an empty file system with its root directory.
func NewMemFS(seed uint64) *MemFS {
	m := &MemFS{
		random: rand.New(rand.NewPCG(seed, 0x7469657263656c)), locks: map[string]bool{}, dirs: map[string]*memDir{},
	}
	m.dirs["."] = newMemDir()
	return m
}

func newMemDir() *memDir {
	return &memDir{current: map[string]*memInode{}, durable: map[string]*memInode{}}
}

// SetCapacity limits the sum of file sizes; a write beyond it is cut short with
// syscall.ENOSPC. 0 lifts the limit.
func (m *MemFS) SetCapacity(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.capacity = bytes
}

// FailNextSync lets the next n Syncs of files whose name matches fail with EIO. The unsynced bytes stay readable, but a
// later Sync does not make them durable unless they are written again. match is a glob over the whole name, or over the
// base name if it has no slash. An n of 0 cancels all pending failures.
func (m *MemFS) FailNextSync(match string, n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n == 0 {
		m.syncFails = nil
		return
	}
	m.syncFails = append(m.syncFails, memSyncFail{match: match, left: n})
}

// Mutations counts the mutating operations so far (create, remove, rename,
// mkdir, sync of a directory, write, truncate, sync, lock), so that a test can
// crash at each.
func (m *MemFS) Mutations() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return int(m.mutations)
}

// do runs one operation under the lock. It counts mutating operations and triggers the crash set by CrashAfter.
func (m *MemFS) do(op, name string, mutating bool, fn func() error) error {
	m.mu.Lock()
	var crash func()
	if mutating && !m.crashed {
		m.mutations++
		if m.crashIn > 0 {
			m.crashIn--
			if m.crashIn == 0 {
				m.crashed = true
				crash = m.onCrash
				m.onCrash = nil
			}
		}
	}
	err := ErrCrashed
	if !m.crashed {
		err = fn()
	}
	m.mu.Unlock()
	if crash != nil {
		crash()
	}
	// io.EOF stays unwrapped, because callers of ReadAt compare it with ==.
	if err == nil || err == io.EOF {
		return err
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// lookup finds the directory and base name of a path.
func (m *MemFS) lookup(name string) (*memDir, string, string, error) {
	if !fs.ValidPath(name) || name == "." {
		return nil, "", "", fs.ErrInvalid
	}
	dirName, base := path.Split(name)
	dirName = path.Clean(dirName)
	dir := m.dirs[dirName]
	if dir == nil {
		return nil, "", "", fs.ErrNotExist
	}
	return dir, dirName, base, nil
}

// find returns the inode of an existing file.
func (m *MemFS) find(name string) (*memInode, error) {
	dir, _, base, err := m.lookup(name)
	if err != nil || dir.current[base] == nil {
		return nil, cmp.Or(err, fs.ErrNotExist)
	}
	return dir.current[base], nil
}

// Create implements FS.
func (m *MemFS) Create(name string) (File, error) {
	return m.open("create", name, true, m.create)
}

func (m *MemFS) create(name string) (*memInode, error) {
	// detached simulates a root directory that was moved or unmounted. As in DirFS, no file can be created then.
	if m.detached {
		return nil, ErrDetached
	}
	dir, dirName, base, err := m.lookup(name)
	if err != nil {
		return nil, err
	}
	if dir.current[base] != nil || m.dirs[name] != nil {
		return nil, fs.ErrExist
	}
	inode := &memInode{links: 1, dirty: map[int64][]byte{}, lost: map[int64][]byte{}}
	dir.current[base] = inode
	m.pending = append(m.pending, memEntryOp{toDir: dirName, toName: base, inode: inode})
	return inode, nil
}

// Open implements FS.
func (m *MemFS) Open(name string) (File, error) { return m.open("open", name, true, m.find) }

// OpenReadOnly implements FS.
func (m *MemFS) OpenReadOnly(name string) (File, error) { return m.open("open", name, false, m.find) }

// OpenDirect implements FS like a file system without direct I/O.
func (m *MemFS) OpenDirect(name string) (File, error) { return m.OpenReadOnly(name) }

func (m *MemFS) open(op, name string, writable bool, inode func(string) (*memInode, error)) (File, error) {
	f := &memFile{fs: m, name: name, writable: writable}
	// Opening an existing file, even for writing, changes nothing, and so is no point at which CrashAfter crashes.
	err := m.do(op, name, op == "create", func() (err error) {
		if f.inode, err = inode(name); errors.Is(err, fs.ErrNotExist) && m.dirs[name] != nil {
			return syscall.EISDIR
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Remove implements FS. Removing an empty directory is durable immediately.
func (m *MemFS) Remove(name string) error {
	return m.do("remove", name, true, func() error {
		dir, dirName, base, err := m.lookup(name)
		if err != nil {
			return err
		}
		if m.dirs[name] != nil {
			return m.removeDir(name)
		}
		inode := dir.current[base]
		if inode == nil {
			return fs.ErrNotExist
		}
		m.unlink(dir, base)
		m.pending = append(m.pending, memEntryOp{fromDir: dirName, fromName: base})
		return nil
	})
}

func (m *MemFS) removeDir(name string) error {
	if len(m.list(name)) > 0 {
		return syscall.ENOTEMPTY
	}
	delete(m.dirs, name)
	// A later crash must not apply changes to a directory that no longer exists.
	m.pending = withoutDir(m.pending, name)
	return nil
}

func (m *MemFS) unlink(dir *memDir, base string) {
	if inode := dir.current[base]; inode != nil {
		delete(dir.current, base)
		inode.links--
		if inode.links == 0 {
			m.used -= inode.counted
		}
	}
}

// Rename implements FS.
func (m *MemFS) Rename(oldname, newname string) error {
	return m.do("rename", oldname, true, func() error {
		from, fromDir, fromBase, err := m.lookup(oldname)
		if err != nil {
			return err
		}
		to, toDir, toBase, err := m.lookup(newname)
		if err != nil {
			return err
		}
		if m.dirs[oldname] != nil || m.dirs[newname] != nil {
			return syscall.EISDIR
		}
		inode := from.current[fromBase]
		switch {
		case inode == nil:
			return fs.ErrNotExist
		// Both names lead to the same file, as after a power loss during a rename. Like rename(2), keep both.
		case to.current[toBase] == inode:
			return nil
		}
		m.unlink(to, toBase)
		delete(from.current, fromBase)
		to.current[toBase] = inode
		m.pending = append(m.pending, memEntryOp{fromDir, fromBase, toDir, toBase, inode})
		return nil
	})
}

// MkdirAll implements FS. As its contract says, a new directory is durable.
func (m *MemFS) MkdirAll(name string) error {
	return m.do("mkdir", name, true, func() error {
		if !fs.ValidPath(name) {
			return fs.ErrInvalid
		}
		dir := "."
		for base := range strings.SplitSeq(name, "/") {
			parent := dir
			if dir = path.Join(parent, base); m.dirs[dir] != nil {
				continue
			}
			if m.dirs[parent].current[base] != nil {
				return syscall.ENOTDIR
			}
			m.dirs[dir] = newMemDir()
			// DirFS syncs the parent here, which also makes the parent's other pending entries durable.
			m.syncDir(parent)
		}
		return nil
	})
}

// List implements FS.
func (m *MemFS) List(dir string) ([]string, error) {
	var names []string
	err := m.do("list", dir, false, func() error {
		if m.dirs[dir] == nil {
			return fs.ErrNotExist
		}
		names = m.list(dir)
		return nil
	})
	return names, err
}

func (m *MemFS) list(dir string) []string {
	names := slices.AppendSeq([]string{}, maps.Keys(m.dirs[dir].current))
	for name := range m.dirs {
		if name != "." && path.Dir(name) == dir {
			names = append(names, path.Base(name)+"/")
		}
	}
	slices.Sort(names)
	return names
}

// Stat implements FS.
func (m *MemFS) Stat(name string) (FileInfo, error) {
	var info FileInfo
	err := m.do("stat", name, false, func() error {
		if m.dirs[name] != nil {
			info = FileInfo{IsDir: true}
			return nil
		}
		inode, err := m.find(name)
		if err == nil {
			info.Size = int64(len(inode.data))
		}
		return err
	})
	return info, err
}

// matchName is the glob of FailNextSync and FaultRule.
func matchName(pattern, name string) bool {
	if pattern == "" {
		return true
	}
	if !strings.Contains(pattern, "/") {
		name = path.Base(name)
	}
	ok, err := path.Match(pattern, name)
	return ok && err == nil
}
