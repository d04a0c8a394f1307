package edge

import (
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

// pieces holds buffers for reads that may have to be abandoned.
var pieces = sync.Pool{New: func() any { return new([]byte) }}

// readHere reads from this node's copy. If other members have the content, too, it gives up on a stalled disk. The
// abandoned read then continues in a separate buffer.
func (c *Client) readHere(e *messages.Extent, from, to uint64, dst []byte, others bool) ([]byte, error) {
	read := func(dst []byte) ([]byte, error) {
		return c.cfg.Volumes.ReadBody(model.VolumeID(e.Volume), e.Offset, e.RecordBytes, e.HeaderCrc32C, from, to, dst)
	}
	if !others {
		return read(dst)
	}
	silent := func() error {
		return model.Errorf(model.CodeUnavailable, "read", "the disk of %s does not answer", c.cfg.Node)
	}
	began := time.Now()
	if c.local.hangs(began, c.diskProgress()) {
		return dst, silent()
	}
	type result struct {
		piece *[]byte
		err   error
	}
	slot, done := c.local.begin(began), make(chan result)
	givenUp := make(chan struct{})
	go func() {
		r := result{piece: pieces.Get().(*[]byte)}
		*r.piece, r.err = read((*r.piece)[:0])
		c.local.end(slot, time.Now())
		select {
		case done <- r:
		case <-givenUp:
			pieces.Put(r.piece)
		}
	}()
	poll := time.NewTicker(localTimeout / 10)
	defer poll.Stop()
	for {
		select {
		case r := <-done:
			out := dst
			if r.err == nil {
				out = append(dst, *r.piece...)
			}
			pieces.Put(r.piece)
			return out, r.err
		case now := <-poll.C:
			if c.diskProgress().ReadStall(began, now) >= localTimeout {
				close(givenUp)
				return dst, silent()
			}
		}
	}
}

func (c *Client) diskProgress() vfs.Progress {
	if c.cfg.DiskProgress == nil {
		return vfs.Progress{}
	}
	return c.cfg.DiskProgress()
}
