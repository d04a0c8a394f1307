package vfs

import (
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
)

// CrashAfter makes the n-th mutating operation from now (1: the next) fail with ErrCrashed and without effect, and
// every operation after it. fn, if not nil, is called once, outside all locks, when that happens. An n of 0 cancels the
// crash.
func (m *MemFS) CrashAfter(n int, fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.crashIn = n
	m.onCrash = fn
}

// Crash ends this file system and returns what the next start finds; every
// later operation on this one fails with ErrCrashed.
//
// Without powerLoss only the process dies: all writes are visible, and unsynced ones are still not durable. With
// powerLoss:
//   - each entry change (create, rename, remove) whose directory was not synced
//     is kept or lost; a rename is kept or lost as a whole;
//   - each 4 KiB block written since the last good Sync is kept, dropped, or torn
//     in 512-byte sectors, and the size is the old, the new, or one between;
//   - writes whose Sync failed are dropped.
//
// random makes these choices; if nil, the file system's own source does. The same state and seed give the same result.
// Call Crash again for another outcome of the same crash.
func (m *MemFS) Crash(random *rand.Rand, powerLoss bool) *MemFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	if random == nil {
		random = m.random
	}
	m.crashed = true
	next := NewMemFS(random.Uint64())
	next.capacity = m.capacity
	next.mutations = m.mutations
	next.mount = m.mount
	if powerLoss {
		m.losePower(random, next)
	} else {
		m.endProcess(next)
	}
	return next
}

// endProcess copies all state to next, including which writes are not durable.
func (m *MemFS) endProcess(next *MemFS) {
	copies := map[*memInode]*memInode{}
	copyOf := func(n *memInode) *memInode {
		if n == nil {
			return nil
		}
		if copies[n] == nil {
			c := *n
			c.data = slices.Clone(n.data)
			c.dirty = maps.Clone(n.dirty)
			c.lost = maps.Clone(n.lost)
			copies[n] = &c
		}
		return copies[n]
	}
	for name, dir := range m.dirs {
		nextDir := newMemDir()
		for base, inode := range dir.current {
			nextDir.current[base] = copyOf(inode)
		}
		for base, inode := range dir.durable {
			nextDir.durable[base] = copyOf(inode)
		}
		next.dirs[name] = nextDir
	}
	for _, op := range m.pending {
		op.inode = copyOf(op.inode)
		next.pending = append(next.pending, op)
	}
	next.used = m.used
}

// losePower builds next from the durable state and a random part of the rest.
func (m *MemFS) losePower(random *rand.Rand, next *MemFS) {
	durable := map[string]map[string]*memInode{}
	for name, dir := range m.dirs {
		durable[name] = maps.Clone(dir.durable)
	}
	for _, op := range m.pending {
		if random.IntN(2) == 0 {
			op.apply(durable)
		}
	}
	// A half-synced rename leaves a file under two names, which must share one outcome. The names are sorted, so that
	// the same seed makes the same choices.
	left := map[*memInode]*memInode{}
	for _, name := range slices.Sorted(maps.Keys(durable)) {
		dir := newMemDir()
		next.dirs[name] = dir
		for _, base := range slices.Sorted(maps.Keys(durable[name])) {
			inode := durable[name][base]
			if left[inode] == nil {
				left[inode] = inode.afterPowerLoss(random)
				next.used += left[inode].counted
			}
			dir.current[base] = left[inode]
			dir.durable[base] = left[inode]
			left[inode].links++
		}
	}
}

// apply applies the pending halves of op to dirs.
func (op memEntryOp) apply(dirs map[string]map[string]*memInode) {
	if op.fromName != "" {
		delete(dirs[op.fromDir], op.fromName)
	}
	if op.toName != "" {
		dirs[op.toDir][op.toName] = op.inode
	}
}

// SyncDir implements FS.
func (m *MemFS) SyncDir(dir string) error {
	return m.do("syncdir", dir, true, func() error {
		if m.dirs[dir] == nil {
			return fs.ErrNotExist
		}
		m.syncDir(dir)
		return nil
	})
}

// syncDir makes the halves of the pending changes that are in dir durable.
func (m *MemFS) syncDir(dir string) {
	entries := m.dirs[dir].durable
	for i := range m.pending {
		op := &m.pending[i]
		if op.fromName != "" && op.fromDir == dir {
			delete(entries, op.fromName)
			op.fromName = ""
		}
		if op.toName != "" && op.toDir == dir {
			entries[op.toName] = op.inode
			op.toName = ""
		}
	}
	m.pending = slices.DeleteFunc(m.pending, func(op memEntryOp) bool { return op.fromName == "" && op.toName == "" })
}

// withoutDir drops the pending changes of a removed directory.
func withoutDir(pending []memEntryOp, dir string) []memEntryOp {
	for i := range pending {
		if pending[i].fromDir == dir {
			pending[i].fromName = ""
		}
		if pending[i].toDir == dir {
			pending[i].toName = ""
		}
	}
	return slices.DeleteFunc(pending, func(op memEntryOp) bool { return op.fromName == "" && op.toName == "" })
}

// afterPowerLoss returns a new inode with the content that survives a power loss.
func (n *memInode) afterPowerLoss(random *rand.Rand) *memInode {
	size := n.sizeAfterPowerLoss(random)
	data := make([]byte, max(size, int64(len(n.data))))
	copy(data, n.data)
	// lost and dirty hold the old content of blocks, so putBlock undoes a write. lost has the blocks whose Sync failed,
	// and dirty those that were written since the last Sync.
	for _, block := range slices.Sorted(maps.Keys(n.lost)) {
		putBlock(data, block, n.lost[block])
	}
	for _, block := range slices.Sorted(maps.Keys(n.dirty)) {
		switch random.IntN(3) {
		case 0: // kept
		case 1:
			putBlock(data, block, n.dirty[block])
		case 2:
			tearBlock(random, data, block, n.dirty[block])
		}
	}
	data = data[:size:size]
	return &memInode{
		data: data, durableSize: size, lowSize: size, counted: size,
		dirty: map[int64][]byte{}, lost: map[int64][]byte{},
	}
}

func (n *memInode) sizeAfterPowerLoss(random *rand.Rand) int64 {
	size := int64(len(n.data))
	// The size has not changed since the last Sync. If that failed, the file may be longer now than it is on disk.
	if !n.sizeDirty {
		return n.durableSize
	}
	// lowSize is the smallest size since the last good Sync. A truncation may have reached the disk without the writes
	// that followed it.
	low := min(n.durableSize, n.lowSize, size)
	switch random.IntN(4) {
	case 0:
		return n.durableSize
	case 1:
		return size
	case 2:
		return low
	}
	return low + random.Int64N(max(n.durableSize, size)-low+1)
}

// blockOf returns the part of a block that lies within data.
func blockOf(data []byte, block int64) []byte {
	size := int64(len(data))
	return data[min(block*MemBlock, size):min((block+1)*MemBlock, size)]
}

// putBlock puts old, padded with zeros, back into a block of data.
func putBlock(data []byte, block int64, old []byte) {
	dst := blockOf(data, block)
	clear(dst[copy(dst, old):])
}

// tearBlock reverts random sectors of a block to old, some of them only in part.
func tearBlock(random *rand.Rand, data []byte, block int64, old []byte) {
	dst := blockOf(data, block)
	torn := slices.Clone(dst)
	putBlock(data, block, old)
	for at := 0; at < len(dst); at += memSector {
		end := min(at+memSector, len(dst))
		// The sector gets its new bytes (0, 1), only the first of them (2), or keeps its old ones (3).
		switch random.IntN(4) {
		case 0, 1:
			copy(dst[at:end], torn[at:end])
		case 2:
			cut := at + random.IntN(end-at+1)
			copy(dst[at:cut], torn[at:cut])
		}
	}
}

// Names lists every file, sorted, for tests and traces.
func (m *MemFS) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names []string
	for dir, d := range m.dirs {
		for base := range d.current {
			names = append(names, path.Join(dir, base))
		}
	}
	slices.Sort(names)
	return names
}
