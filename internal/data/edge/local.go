package edge

import (
	"context"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

const (
	// localTimeout is how long a read of a local disk may see no progress if other members have the content, too.
	localTimeout = time.Second
	// localPause is how long after its last answer a disk counts as working, and how often a hanging one is tried
	// again.
	localPause = time.Second
	// onlyCopyTimeout replaces localTimeout for the only copy. A sleeping hard disk can spin up within it.
	onlyCopyTimeout = 15 * time.Second
	// maxAbandoned is the number of abandoned reads at which a disk gets no further ones. Each blocks a thread.
	maxAbandoned = 64
)

// localReads tracks whether a disk of this node answers reads. A system call that hangs cannot be interrupted, so its
// reader falls back to other replicas, and later readers skip the disk.
type localReads struct {
	slots [64]atomic.Int64 // when a read began, in unix nanoseconds; 0: free
	next  atomic.Uint32
	// When the newest read was answered, and when a hanging disk was tried last.
	ended, tried atomic.Int64
}

// begin records the start of a read. It returns -1 if there are too many reads to record this one.
func (l *localReads) begin(now time.Time) (slot int) {
	slot = int(l.next.Add(1) % uint32(len(l.slots)))
	if l.slots[slot].CompareAndSwap(0, now.UnixNano()) {
		return slot
	}
	return -1
}

func (l *localReads) end(slot int, now time.Time) {
	if slot >= 0 {
		l.slots[slot].Store(0)
	}
	l.ended.Store(now.UnixNano())
}

// hangs reports whether a read has stalled for too long and no other read was answered lately. Once in each localPause
// it returns false, so that one read tries the disk. It calls progress only if the disk is in doubt, because that reads
// the counters of the device.
func (l *localReads) hangs(now time.Time, progress func() vfs.Progress, timeout time.Duration) bool {
	at := now.UnixNano()
	if at-l.ended.Load() < int64(localPause) {
		return false
	}
	disk := progress()
	for i := range l.slots {
		if began := l.slots[i].Load(); began != 0 && disk.ReadStall(time.Unix(0, began), now) > timeout {
			tried := l.tried.Load()
			// Only the reader that wins the swap gets false, and tries the disk.
			return at-tried < int64(localPause) || !l.tried.CompareAndSwap(tried, at)
		}
	}
	return false
}

// diskRead is a read of a local disk that its caller may abandon. It therefore has its own buffer.
type diskRead struct {
	body []byte
	err  error
	done chan struct{} // receives when body and err are set
	over atomic.Bool   // it has ended or was abandoned
}

func newDiskRead() any { return &diskRead{done: make(chan struct{}, 1)} }

// localDisk is an attached disk, and what its readers have seen of it.
type localDisk struct {
	*volume.Disk
	reads              localReads
	pending, abandoned atomic.Int32 // reads in progress; those of them without a reader
	failed             atomic.Bool  // its newest read failed
}

// localDisk returns nil unless the disk is attached to this node. A disk that is attached again has no history.
func (c *Client) localDisk(id string) *localDisk {
	disk := c.cfg.Disks.Get(id)
	if disk == nil {
		return nil
	}
	if known, ok := c.local.Load(id); ok && known.(*localDisk).Disk == disk {
		return known.(*localDisk)
	}
	d := &localDisk{Disk: disk}
	c.local.Store(id, d)
	return d
}

// readHere reads from a disk of this node. It gives up on a stalled disk, sooner if other members have the content.
func (c *Client) readHere(id string, read extentRead, dst []byte, others bool) ([]byte, error) {
	d := c.localDisk(id)
	timeout := localTimeout
	switch {
	case d == nil:
		return dst, model.Errorf(model.CodeUnavailable, "read", "disk %s is missing or has failed", id)
	// The disk with the id of the node is its data directory. The only replica there is read on this goroutine,
	// directly into dst, and without a timeout.
	case !others && id == c.cfg.Node: // saves a copy; a node whose data directory hangs cannot serve anyway
		return d.readBody(read.extent, read.from, read.to, dst)
	case !others:
		timeout = onlyCopyTimeout
	}
	r := c.awaitRead(d, read, timeout)
	d.failed.Store(r == nil || r.err != nil)
	if r == nil {
		return dst, model.Errorf(model.CodeUnavailable, "read", "disk %s does not answer", id)
	}
	defer c.diskReads.Put(r)
	if r.err != nil {
		return dst, r.err
	}
	return append(dst, r.body...), nil
}

// awaitRead reads on another goroutine. It returns nil if the disk makes no progress within the timeout.
func (c *Client) awaitRead(d *localDisk, read extentRead, timeout time.Duration) *diskRead {
	began := c.cfg.Env.Now()
	if d.abandoned.Load() >= maxAbandoned || d.reads.hangs(began, d.Progress, timeout) {
		return nil
	}
	slot := d.reads.begin(began)
	r := c.diskReads.Get().(*diskRead)
	r.over.Store(false)
	d.pending.Add(1)
	c.cfg.Env.Go(func() {
		defer func() {
			d.reads.end(slot, c.cfg.Env.Now())
			d.pending.Add(-1)
			// The reader and this goroutine both set over. If it is set already, the reader has given up and counted
			// the read as abandoned.
			if r.over.Swap(true) {
				d.abandoned.Add(-1)
			}
			r.done <- struct{}{}
		}()
		r.err = fetch.ErrPanicked // unless readBody returns
		r.body, r.err = d.readBody(read.extent, read.from, read.to, r.body[:0])
	})
	for !c.cfg.Env.WaitFor(context.Background(), localTimeout/10, r.done) {
		// If over is set already, the read has just ended, and the next wait receives its result.
		if d.Progress().ReadStall(began, c.cfg.Env.Now()) >= timeout && !r.over.Swap(true) {
			d.abandoned.Add(1)
			return nil
		}
	}
	return r
}

func (d *localDisk) readBody(e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	return d.ReadBody(model.VolumeID(e.Volume), e.Offset, e.RecordBytes, e.HeaderCrc32C, from, to, dst)
}
