package volume

import (
	"maps"
	"slices"
	"sync"

	"tiercel/store/vfs"
)

// Disk is an open disk of this node.
type Disk struct {
	*Store
	// Progress says when the disk last completed work. It never blocks.
	Progress func() vfs.Progress
}

// Disks are the open disks of a node, by id. The worker attaches and detaches them, and readers use them without a
// message. It is safe for concurrent use, and the zero value is empty.
type Disks struct {
	mu   sync.RWMutex
	byID map[string]*Disk
}

// Attach makes a disk available to readers.
func (d *Disks) Attach(id string, disk *Disk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byID == nil {
		d.byID = make(map[string]*Disk)
	}
	d.byID[id] = disk
}

// Detach undoes Attach. It does not close the disk's store.
func (d *Disks) Detach(id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byID, id)
}

// Get returns a disk, or nil if it is not attached.
func (d *Disks) Get(id string) *Disk {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.byID[id]
}

// IDs returns the ids of the attached disks, ascending.
func (d *Disks) IDs() []string {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.Sorted(maps.Keys(d.byID))
}
