package tiercel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sort"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

const (
	// pieceBytes is the size of the ranges in which a large download is read from its holders.
	pieceBytes = 4 << 20
	// maxPiecesAhead is how many pieces all downloads of a client hold in memory.
	maxPiecesAhead = 16
	// An idle response is read by keepAliveBytes each keepAliveEvery, so that its node keeps the version pinned.
	keepAliveBytes = 256 << 10
	keepAliveEvery = 10 * time.Second
)

var pieceBuffers = sync.Pool{New: func() any { return bytes.NewBuffer(make([]byte, 0, pieceBytes)) }}

// piece is the range [from, to) of a download.
type piece struct {
	from, to int64
	holders  []string
	buffer   *bytes.Buffer // nil: the piece goes directly to the sink
	done     chan error
}

// pieceAt returns the piece that begins at an offset. It ends where the holders change, unless it would be tiny.
func pieceAt(ranges []api.Location, from, size int64) *piece {
	p := &piece{from: from, to: min(size, from+pieceBytes)}
	end := func(i int) int64 { return ranges[i].OffsetBytes + ranges[i].LengthBytes }
	if i := sort.Search(len(ranges), func(i int) bool { return end(i) > from }); i < len(ranges) {
		p.holders = ranges[i].NodeIDs
		p.to = min(p.to, max(end(i), from+spreadBytes))
	}
	return p
}

// copyPieces writes the rest of the file, which it reads in pieces from several nodes.
//
// whole is an open response with the same bytes. It is left almost unread, and keeps the version readable: if the file
// is replaced or deleted, copyPieces advances whole to the first missing byte and returns nil.
func (d *download) copyPieces(ctx context.Context, w *watch, whole io.Reader) error {
	at := d.at.Bytes
	touched := time.Now()
	advance := func(to int64) error {
		w.moved()
		defer w.pause()
		n, err := io.CopyN(io.Discard, &watched{Reader: whole, watch: w}, to-at)
		at += n
		touched = time.Now()
		return err
	}
	w.pause()
	defer w.moved()
	reading := make(slots, 1) // guards at and touched; closing whole ends a read
	err := d.readPieces(ctx, func() {
		if !reading.take() {
			return
		}
		go func(written int64) { // the pieces must not wait for it: its node may have become unreachable
			defer reading.give()
			if time.Since(touched) >= keepAliveEvery {
				// Never skip more than the sink has, because whole may have to supply the rest.
				_ = advance(min(written, at+keepAliveBytes))
			}
		}(d.at.Bytes)
	})
	if errors.Is(err, errChanged) {
		// Wait for a keep-alive read in flight. If whole has failed, too, errChanged makes the download start over.
		reading <- struct{}{}
		if advance(d.at.Bytes) == nil {
			return nil
		}
	}
	var f *failure
	// The piece has used up its retries. The new failure is not retryable, so the download does not repeat them.
	if errors.As(err, &f) {
		return &failure{err: f.err, unreachable: f.unreachable}
	}
	return err
}

// readPieces writes the pieces to the sink in order, and calls written after each. It reads ahead as far as the client
// has buffers, and needs none to make progress.
func (d *download) readPieces(ctx context.Context, written func()) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var queue []*piece
	next := d.at.Bytes
	size := d.info.SizeBytes
	// After an error the queue is still drained, because deliver frees the buffers.
	for len(queue) > 0 || (next < size && err == nil) {
		// Read ahead by up to two pieces for each usable peer.
		for next < size && err == nil && len(queue) <= 2*d.c.peers.width() {
			p := pieceAt(d.ranges, next, size)
			// A piece at the head of an empty queue is next for the sink, so it needs no buffer, and deliver fetches
			// it.
			if len(queue) > 0 {
				if !d.c.readAhead.take() {
					break
				}
				p.buffer = pieceBuffers.Get().(*bytes.Buffer)
				p.done = make(chan error, 1)
				go func() { p.done <- d.fetch(ctx, p, p.buffer) }()
			}
			queue = append(queue, p)
			next = p.to
		}
		if err = d.deliver(ctx, queue[0], err); err != nil {
			cancel()
		} else {
			written()
		}
		queue = queue[1:]
	}
	return err
}

// deliver writes a piece to the sink unless the download has failed, and frees its buffer.
func (d *download) deliver(ctx context.Context, p *piece, failed error) error {
	if p.buffer == nil {
		return d.fetch(ctx, p, d)
	}
	if err := <-p.done; failed == nil {
		failed = err
	}
	if failed == nil {
		if _, err := d.Write(p.buffer.Bytes()); err != nil {
			failed = model.Errorf(model.CodeInternal, d.op, "%w", err)
		}
	}
	p.buffer.Reset()
	pieceBuffers.Put(p.buffer)
	d.c.readAhead.give()
	return failed
}

// fetch writes one piece to dst. After a failure it asks for the missing bytes only.
func (d *download) fetch(ctx context.Context, p *piece, dst io.Writer) error {
	d.c.discover(ctx, p.to-p.from)
	at := p.from
	r := &route{holders: p.holders}
	return d.c.repeat(ctx, d.op, true, func(timeout time.Duration) (bool, error) {
		k := d.call(r)
		span := fmt.Sprintf("%d-%d", at, p.to-1)
		k.header.Set("Range", "bytes="+span)
		k.header.Set("If-Match", d.info.ETag)
		ctx, w := d.c.watchTransfer(ctx, k, timeout)
		defer w.stop()
		resp, err := d.c.send(ctx, k)
		if code := model.CodeOf(err); code == model.CodePreconditionFailed || code == model.CodeNotFound {
			return false, errChanged
		}
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		// Anything but exactly this range of this version is treated as a replaced file.
		if resp.StatusCode != http.StatusPartialContent || resp.Header.Get("ETag") != d.info.ETag ||
			resp.Header.Get("Content-Range") != fmt.Sprintf("bytes %s/%d", span, d.info.SizeBytes) {
			return false, errChanged
		}
		n, err := d.c.receive(ctx, k, dst, resp.Body, p.to-at)
		at += n
		return n > 0, err
	})
}

// slots limits how much work runs concurrently, without making it wait.
type slots chan struct{}

// take reports whether a slot was free.
func (s slots) take() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s slots) give() { <-s }
