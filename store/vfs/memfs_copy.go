package vfs

// Copy returns a copy of the current state, like a snapshot of a virtual machine or `cp -a` of a running node's
// directory. The original stays usable. Locks are not copied.
func (m *MemFS) Copy() *MemFS {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := NewMemFS(m.random.Uint64())
	next.capacity = m.capacity
	next.mutations = m.mutations
	next.mount = m.mount
	m.endProcess(next)
	return next
}
