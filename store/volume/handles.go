package volume

import (
	"container/list"
	"errors"
	"sync"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// handleCache is an LRU cache of volume files that are open for reading. It holds at most limit files; evicted files
// stay open while they are in use.
type handleCache struct {
	fs    vfs.FS
	limit int

	mu     sync.Mutex // never held during a call to the disk
	closed bool
	byID   map[model.VolumeID]*handle
	// recent has the handles of byID, the most recently used first.
	recent list.List
}

// handle is one open file. It is closed when it has left the cache and nobody
// reads it.
type handle struct {
	of    *volume // a recreated copy has another pointer
	file  vfs.File
	users int
	gone  bool
	entry *list.Element
}

func newHandleCache(fsys vfs.FS, limit int) *handleCache {
	return &handleCache{fs: fsys, limit: limit, byID: map[model.VolumeID]*handle{}}
}

// take returns an open file of the volume, to be given back with release.
func (c *handleCache) take(of *volume) (*handle, error) {
	if h := c.opened(of); h != nil {
		return h, nil
	}
	// The file is opened without the lock. Read fileGen first, to detect a call of forget in the meantime.
	fileGen := of.fileGen.Load()
	f, err := c.fs.OpenReadOnly(volName(of.tier, of.id))
	if err != nil {
		return nil, err
	}
	h := &handle{of: of, file: f, users: 1}
	var unused vfs.File
	c.mu.Lock()
	// The cache must not keep a file that forget has missed, because its space would stay in use.
	obsolete := of.gone.Load() || of.fileGen.Load() != fileGen
	h.gone = obsolete || c.closed || c.byID[of.id] != nil // another reader may have cached a handle first
	if !h.gone {
		c.byID[of.id] = h
		h.entry = c.recent.PushFront(h)
	}
	if len(c.byID) > c.limit {
		unused = c.evict(c.recent.Back().Value.(*handle))
	}
	c.mu.Unlock()
	_ = closeAll(unused) // as in release
	return h, nil
}

// opened returns the file of a volume if it is open already, to be given back with
// release; else nil.
func (c *handleCache) opened(of *volume) *handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.byID[of.id]
	// The volume may have been dropped and created again. A handle of the other copy has another file.
	if h == nil || h.of != of {
		return nil
	}
	h.users++
	c.recent.MoveToFront(h.entry)
	return h
}

// release gives a handle back. It ignores the error from closing, because the file was only read.
func (c *handleCache) release(h *handle) {
	c.mu.Lock()
	h.users--
	closing := h.gone && h.users == 0
	c.mu.Unlock()
	if closing {
		_ = h.file.Close()
	}
}

// forget closes a file that was removed or replaced, so that its space is free.
func (c *handleCache) forget(of *volume) {
	of.fileGen.Add(1)
	var unused vfs.File
	c.mu.Lock()
	if h := c.byID[of.id]; h != nil {
		unused = c.evict(h)
	}
	c.mu.Unlock()
	_ = closeAll(unused) // as in release
}

// evict removes a handle from the cache. It returns the file for the caller to close, or nil if that is in use.
func (c *handleCache) evict(h *handle) vfs.File {
	c.recent.Remove(h.entry)
	delete(c.byID, h.of.id)
	h.gone = true
	if h.users == 0 {
		return h.file
	}
	return nil
}

// close empties the cache. Later reads close their files when they finish.
func (c *handleCache) close() error {
	var unused []vfs.File
	c.mu.Lock()
	c.closed = true
	for c.recent.Len() > 0 {
		unused = append(unused, c.evict(c.recent.Front().Value.(*handle)))
	}
	c.mu.Unlock()
	return closeAll(unused...)
}

func closeAll(files ...vfs.File) (err error) {
	for _, f := range files {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}
