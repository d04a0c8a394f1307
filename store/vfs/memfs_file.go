package vfs

import (
	"io"
	"io/fs"
	"maps"
	"slices"
	"syscall"
)

// MemBlock is the unit in which unsynced contents survive a crash of a MemFS or not;
// memSector is the unit in which a block is torn.
const (
	MemBlock  = 4096
	memSector = 512
)

// memInode is a file's contents and their durability. dirty and lost hold, by block number, the old bytes that are
// still on disk (empty if none). A block is in at most one of them. All other blocks are durable.
type memInode struct {
	data        []byte
	durableSize int64
	lowSize     int64            // the smallest size since the last good Sync
	sizeDirty   bool             // the size changed since the last Sync, good or not
	dirty       map[int64][]byte // written since the last Sync
	lost        map[int64][]byte // written before a Sync that failed: clean, readable, not durable
	links       int
	counted     int64 // the part of MemFS.used that is this file
}

// touch marks a block as dirty before it changes, and saves its on-disk content.
func (n *memInode) touch(block int64) {
	if _, ok := n.dirty[block]; ok {
		return
	}
	if old, ok := n.lost[block]; ok {
		n.dirty[block] = old
		delete(n.lost, block)
		return
	}
	n.dirty[block] = slices.Clone(blockOf(n.data, block))
}

func (n *memInode) touchRange(from, to int64) {
	for b := from / MemBlock; b*MemBlock < to; b++ {
		n.touch(b)
	}
}

func (n *memInode) resize(size int64) {
	old := int64(len(n.data))
	switch {
	case size == old:
		return
	case size < old:
		n.touchRange(size, old)
		// A later growth reuses this capacity, and must find zeros.
		clear(n.data[size:])
		n.data = n.data[:size]
	case size <= int64(cap(n.data)):
		n.data = n.data[:size]
	default:
		grown := make([]byte, size, max(size, min(2*old, old+(64<<20))))
		copy(grown, n.data)
		n.data = grown
	}
	n.sizeDirty = true
	n.lowSize = min(n.lowSize, size)
}

// synced records a successful Sync. The blocks in lost stay there: only a new write makes them dirty again.
func (n *memInode) synced() {
	size := int64(len(n.data))
	if n.sizeDirty {
		n.durableSize = size
	}
	// This matters after a failed Sync, which clears sizeDirty but leaves durableSize behind the size.
	for block := range n.dirty {
		// Writing a block back also extends the size on disk to cover it.
		n.durableSize = max(n.durableSize, min(size, (block+1)*MemBlock))
	}
	clear(n.dirty)
	n.sizeDirty = false
	n.lowSize = size
}

// syncFailed mimics the kernel after a failed writeback: it marks the pages clean, so they are never written.
func (n *memInode) syncFailed() {
	maps.Copy(n.lost, n.dirty)
	clear(n.dirty)
	n.sizeDirty = false
}

// memFile is an open file of a MemFS.
type memFile struct {
	fs       *MemFS
	name     string
	inode    *memInode
	writable bool
	closed   bool
}

func (f *memFile) do(op string, mutating bool, fn func() error) error {
	return f.fs.do(op, f.name, mutating, func() error {
		if f.closed {
			return fs.ErrClosed
		}
		return fn()
	})
}

// ReadAt implements io.ReaderAt.
func (f *memFile) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.do("read", false, func() error {
		if off < 0 {
			return fs.ErrInvalid
		}
		if off < int64(len(f.inode.data)) {
			n = copy(p, f.inode.data[off:])
			f.fs.transferred += int64(n)
		}
		if n < len(p) {
			return io.EOF
		}
		return nil
	})
	return n, err
}

// WriteAt implements io.WriterAt. Without space a part of p may be written.
func (f *memFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.do("write", true, func() error {
		switch {
		case !f.writable:
			return syscall.EBADF
		case off < 0:
			return fs.ErrInvalid
		case len(p) == 0:
			return nil
		}
		end := off + int64(len(p))
		full := error(nil)
		if room := f.room(); end > room {
			full = syscall.ENOSPC
			// Write a prefix of random length, which need not use all the room that is left.
			if end = off; room > off {
				end += f.fs.random.Int64N(room - off + 1)
			}
		}
		n = f.inode.write(p[:end-off], off)
		f.fs.transferred += int64(n)
		f.account()
		return full
	})
	return n, err
}

// room is the size to which the file may grow.
func (f *memFile) room() int64 {
	size := int64(len(f.inode.data))
	if f.fs.capacity == 0 {
		return 1 << 62
	}
	return size + max(0, f.fs.capacity-f.fs.used)
}

// account brings the file system's used bytes up to date with a file's size. An unlinked file no longer counts, even
// while it is open.
func (f *memFile) account() {
	n := f.inode
	if n.links > 0 {
		f.fs.used += int64(len(n.data)) - n.counted
		n.counted = int64(len(n.data))
	}
}

func (n *memInode) write(p []byte, off int64) int {
	if len(p) == 0 {
		return 0
	}
	end := off + int64(len(p))
	n.touchRange(off, end)
	if end > int64(len(n.data)) {
		n.resize(end)
	}
	return copy(n.data[off:end], p)
}

// Truncate implements File.
func (f *memFile) Truncate(size int64) error {
	return f.do("truncate", true, func() error {
		switch {
		case !f.writable:
			return syscall.EBADF
		case size < 0:
			return fs.ErrInvalid
		case size > f.room():
			return syscall.ENOSPC
		}
		f.inode.resize(size)
		f.account()
		return nil
	})
}

// Sync implements File.
func (f *memFile) Sync() error {
	return f.do("fdatasync", true, func() error {
		for i := range f.fs.syncFails {
			if fail := &f.fs.syncFails[i]; fail.left > 0 && matchName(fail.match, f.name) {
				fail.left--
				f.inode.syncFailed()
				return syscall.EIO
			}
		}
		f.inode.synced()
		return nil
	})
}

// failSync applies the effect of a failed Sync, for FaultFS.
func (f *memFile) failSync() {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.inode.syncFailed()
}

// Size implements File.
func (f *memFile) Size() (size int64, err error) {
	err = f.do("stat", false, func() error {
		size = int64(len(f.inode.data))
		return nil
	})
	return size, err
}

// Linked implements File.
func (f *memFile) Linked() error {
	return f.do("check", false, func() error {
		// detached simulates a root directory that was moved or unmounted, so that no path leads to the file.
		if inode, _ := f.fs.find(f.name); inode != f.inode || f.fs.detached {
			return ErrUnlinked
		}
		return nil
	})
}

// Close implements io.Closer.
func (f *memFile) Close() error {
	return f.do("close", false, func() error {
		f.closed = true
		return nil
	})
}
