package edge

import (
	"slices"
	"sync/atomic"
	"time"

	"tiercel/cluster/reads"
)

// warmExtents is how many extents a download looks ahead for idle disks.
const warmExtents = 12

// warming is the read-ahead of a download on the disks of this node. The kernel reads ahead only within one volume.
type warming struct {
	readEnded time.Time // of the download's newest read
	started   []uint64  // the offsets in the file of the extents ahead that were warmed
	closed    atomic.Bool
}

// warm follows a read of so many bytes. If the download waits for a disk, the idle disks of this node read its next
// extents into the page cache.
func (r *rangeReader) warm(bytes uint64, began time.Time) {
	c, w := r.client, &r.warming
	pause := began.Sub(w.readEnded)
	w.readEnded = c.cfg.Env.Now()
	if r.at.span(r.end) == 0 || !reads.DiskBound(int64(bytes), w.readEnded.Sub(began), pause) {
		return
	}
	w.started = slices.DeleteFunc(w.started, func(offset uint64) bool { return offset <= r.at.offset })
	next, current := r.at, c.workingDisk(c.holders.of(r.at.rest[0].Volume))
	for range warmExtents {
		next.skip(next.span(r.end))
		end := next.span(r.end)
		if end == 0 {
			return
		}
		e := next.rest[0]
		d := c.workingDisk(c.holders.of(e.Volume))
		if d == nil || d == current || slices.Contains(w.started, next.offset) || !d.pending.CompareAndSwap(0, 1) {
			continue
		}
		w.started = append(w.started, next.offset)
		c.cfg.Env.Go(func() {
			defer d.pending.Add(-1)
			scratch := c.diskReads.Get().(*diskRead)
			defer c.diskReads.Put(scratch)
			var err error // the download meets it again
			for at := uint64(0); at < end && err == nil && !w.closed.Load(); at += reads.BlockBytes {
				scratch.body, err = d.readBody(e, at, min(at+reads.BlockBytes, end), scratch.body[:0])
			}
		})
	}
}
