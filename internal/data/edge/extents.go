package edge

import (
	"context"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"tiercel/cluster/reads"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
)

// OpenExtents returns a reader of the verified bytes [from, to) of a file with these extents. It reads ahead where the
// content is on other nodes; on this node, the kernel and warm do. A read fills its buffer unless an extent ends, and
// fails like ReadExtent. Close cancels the read-ahead.
func (c *Client) OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser {
	if slices.ContainsFunc(extents, func(e *messages.Extent) bool { return e.Encoding != nil }) {
		d := &decoder{stored: rangeReader{ctx: ctx, client: c, extents: extents}, at: position{rest: extents}, end: to}
		d.at.skip(from)
		return d
	}
	r := &rangeReader{ctx: ctx, client: c, extents: extents, end: to}
	r.seek(from)
	return r
}

// cursor is a position in the stored bytes of a file.
type cursor struct {
	rest           []*messages.Extent // the current one first
	offset, within uint64             // in the file; in the current extent
}

func (c *cursor) skip(bytes uint64) {
	c.offset += bytes
	c.within += bytes
	for len(c.rest) > 0 && c.within >= c.rest[0].BodyBytes {
		c.within -= c.rest[0].BodyBytes
		c.rest = c.rest[1:]
	}
}

// span returns how many bytes follow in the current extent, up to an offset of the file.
func (c *cursor) span(end uint64) uint64 {
	if len(c.rest) == 0 || c.offset >= end {
		return 0
	}
	return min(c.rest[0].BodyBytes-c.within, end-c.offset)
}

// rangeReader reads stored bytes.
type rangeReader struct {
	ctx       context.Context
	client    *Client
	extents   []*messages.Extent
	at, ahead cursor // of the next read; of the next prefetch
	end       uint64
	remote    *fetch.Reader // nil until there is something to prefetch
	begun     bool          // it has delivered bytes
	passed    bool          // it has read bytes since the last advance
	warming   warming
}

// seek sets where the first read begins.
func (r *rangeReader) seek(offset uint64) {
	r.at = cursor{rest: r.extents}
	r.at.skip(offset)
	r.ahead = r.at
}

// Read implements io.Reader.
func (r *rangeReader) Read(p []byte) (int, error) {
	defer r.advance()
	return r.read(p, nil)
}

// Lend implements download.Lender.
func (r *rangeReader) Lend(p []byte) (pieces [][]byte, err error) {
	n, err := r.read(p, &pieces)
	if err == nil && pieces == nil {
		r.advance()
		pieces = [][]byte{p[:n]}
	}
	return pieces, err
}

// advance frees the prefetched pieces that were passed, and may pause the reader so that others of the same file can
// share its fetches.
func (r *rangeReader) advance() {
	if r.remote != nil && r.passed {
		r.remote.Advance(r.ctx, r.at.offset)
	}
	r.passed = false
}

// read reads into p, or into lent as extentRead describes.
func (r *rangeReader) read(p []byte, lent *[][]byte) (int, error) {
	r.advance() // past the bytes that were lent
	if r.at.span(r.end) == 0 {
		return 0, io.EOF
	}
	n := min(r.at.span(r.end), uint64(len(p)))
	if r.at.offset+n < r.end {
		r.prefetch()
	}
	read := extentRead{
		extent: r.at.rest[0], from: r.at.within, to: r.at.within + n, remote: r.remote, begun: r.begun, lent: lent,
	}
	began := r.client.cfg.Env.Now()
	if _, err := r.client.readExtent(r.ctx, read, p[:0]); err != nil {
		return 0, err
	}
	r.at.skip(n)
	r.warm(n, began)
	r.begun = true
	r.passed = true
	return int(n), nil
}

// prefetch requests the following blocks from other nodes, up to fetch.MaxAheadBytes ahead. It skips the extents that a
// local disk can serve, that are lost, or whose holders are not known yet.
func (r *rangeReader) prefetch() {
	if r.ahead.offset < r.at.offset {
		r.ahead = r.at
	}
	for r.ahead.span(r.end) > 0 && r.ahead.offset-r.at.offset < fetch.MaxAheadBytes {
		e := r.ahead.rest[0]
		from := r.ahead.within
		n := r.ahead.span(r.end)
		row := r.client.holders.of(e.Volume)
		if len(row.GetMembers()) > 0 && r.client.workingDisk(row) == nil && !isLost(row, e) {
			if r.remote == nil {
				r.remote = r.client.fetcher.Sequential(r.extents[0], r.at.offset, r.end)
			}
			src := r.client.source(row, e)
			n = min(n, src.BlockBytes()-from%src.BlockBytes())
			// A direct read never uses another fetch, so bytes that were prefetched for it would be wasted.
			if src.Direct || !r.remote.Prefetch(r.ctx, src, from, from+n, r.ahead.offset+n) {
				return
			}
		}
		r.ahead.skip(n)
	}
}

// Close implements io.Closer.
func (r *rangeReader) Close() error {
	r.warming.closed.Store(true)
	if r.remote != nil {
		r.remote.Close()
		r.remote = nil
	}
	return nil
}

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
	c := r.client
	w := &r.warming
	pause := began.Sub(w.readEnded)
	w.readEnded = c.cfg.Env.Now()
	if r.at.span(r.end) == 0 || !reads.DiskBound(int64(bytes), w.readEnded.Sub(began), pause) {
		return
	}
	w.started = slices.DeleteFunc(w.started, func(offset uint64) bool { return offset <= r.at.offset })
	next := r.at
	current := c.workingDisk(c.holders.of(r.at.rest[0].Volume))
	for range warmExtents {
		next.skip(next.span(r.end))
		end := next.span(r.end)
		if end == 0 {
			return
		}
		e := next.rest[0]
		d := c.workingDisk(c.holders.of(e.Volume))
		// Only an idle disk is warmed. The swap from 0 both tests that and marks the disk as busy.
		if d == nil || d == current || slices.Contains(w.started, next.offset) || !d.pending.CompareAndSwap(0, 1) {
			continue
		}
		w.started = append(w.started, next.offset)
		c.cfg.Env.Go(func() {
			defer d.pending.Add(-1)
			scratch := c.diskReads.Get().(*diskRead)
			defer c.diskReads.Put(scratch)
			// The bytes are discarded. The read only fills the page cache.
			var err error // the download meets it again
			for at := uint64(0); at < end && err == nil && !w.closed.Load(); at += reads.BlockBytes {
				scratch.body, err = d.readBody(e, at, min(at+reads.BlockBytes, end), scratch.body[:0])
			}
		})
	}
}
