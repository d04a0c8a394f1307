package edge

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const (
	// localTimeout is how long a read of this node's disk may see no progress if other members have the content, too.
	localTimeout = time.Second
	// localPause is how long after its last answer a disk counts as working, and how often a hanging one is tried
	// again.
	localPause = time.Second
)

// localReads tracks whether this node's disk answers reads. A system call that hangs cannot be interrupted, so its
// reader falls back to other replicas, and later readers skip the local disk.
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
// it returns false, so that one read tries the disk.
func (l *localReads) hangs(now time.Time, disk vfs.Progress) bool {
	at := now.UnixNano()
	if at-l.ended.Load() < int64(localPause) {
		return false
	}
	for i := range l.slots {
		if began := l.slots[i].Load(); began != 0 && disk.ReadStall(time.Unix(0, began), now) > localTimeout {
			tried := l.tried.Load()
			return at-tried < int64(localPause) || !l.tried.CompareAndSwap(tried, at)
		}
	}
	return false
}

// diskRead is a read of this node's disk that its caller may abandon. It therefore has its own buffer.
type diskRead struct {
	body []byte
	err  error
	done chan struct{} // receives when body and err are set
}

// diskReads holds completed reads for reuse. The garbage collector frees abandoned ones.
var diskReads = sync.Pool{New: func() any { return &diskRead{done: make(chan struct{}, 1)} }}

// readHere reads from this node's copy. If other members have the content, too, it gives up on a stalled disk.
func (c *Client) readHere(e *messages.Extent, from, to uint64, dst []byte, others bool) ([]byte, error) {
	if !others {
		return c.readBody(e, from, to, dst)
	}
	silent := func() error {
		return model.Errorf(model.CodeUnavailable, "read", "the disk of %s does not answer", c.cfg.Node)
	}
	began := c.cfg.Env.Now()
	if c.local.hangs(began, c.diskProgress()) {
		return dst, silent()
	}
	slot, r := c.local.begin(began), diskReads.Get().(*diskRead)
	c.cfg.Env.Go(func() {
		r.body, r.err = c.readBody(e, from, to, r.body[:0])
		c.local.end(slot, c.cfg.Env.Now())
		r.done <- struct{}{}
	})
	for !c.cfg.Env.WaitFor(context.Background(), localTimeout/10, r.done) {
		if c.diskProgress().ReadStall(began, c.cfg.Env.Now()) >= localTimeout {
			return dst, silent()
		}
	}
	defer diskReads.Put(r)
	if r.err != nil {
		return dst, r.err
	}
	return append(dst, r.body...), nil
}

func (c *Client) readBody(e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	return c.cfg.Volumes.ReadBody(model.VolumeID(e.Volume), e.Offset, e.RecordBytes, e.HeaderCrc32C, from, to, dst)
}

func (c *Client) diskProgress() vfs.Progress {
	if c.cfg.DiskProgress == nil {
		return vfs.Progress{}
	}
	return c.cfg.DiskProgress()
}
