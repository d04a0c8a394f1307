package vfs

// DurableBytes returns how many leading bytes of a file survive any power loss as they are now. That is 0 if the file
// is missing or its directory entry is not durable. It is for checkers, and works after a crash, too.
func (m *MemFS) DurableBytes(name string) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, _, base, err := m.lookup(name)
	if err != nil || dir.current[base] == nil || dir.current[base] != dir.durable[base] {
		return 0
	}
	return dir.current[base].durableBytes()
}

func (n *memInode) durableBytes() int64 {
	end := min(n.durableSize, int64(len(n.data)))
	if n.sizeDirty {
		end = min(end, n.lowSize)
	}
	for _, unsynced := range []map[int64][]byte{n.dirty, n.lost} {
		for block, old := range unsynced {
			for i, b := range blockOf(n.data, block) {
				if i >= len(old) || old[i] != b {
					end = min(end, block*MemBlock+int64(i))
					break
				}
			}
		}
	}
	return end
}

// Durable returns a file system with the DurableBytes of each file in dir. It shares them with m, so it is valid only
// for reading, and only until m changes.
func (m *MemFS) Durable(dir string) *MemFS {
	view := NewMemFS(0)
	entries := newMemDir()
	view.dirs[dir] = entries
	m.mu.Lock()
	defer m.mu.Unlock()
	if d := m.dirs[dir]; d != nil {
		for base, n := range d.durable {
			entries.current[base] = &memInode{data: n.data[:n.durableBytes()], links: 1}
		}
	}
	return view
}
