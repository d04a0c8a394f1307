package tiercel

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// smallBytes is the size up to which content is read whole, so that its
// checksum travels ahead of it and the server can refuse damage.
const smallBytes = 1 << 20

// Source is content to be stored. Open is called once for each attempt and
// reads from the start; when it can be read only once, Open must fail the
// second time.
type Source struct {
	Size int64 // bytes; -1: unknown, sent chunked
	Open func() (io.ReadCloser, error)
	// Spent marks a source that can be read only once, and reports whether Open would fail from now on. It is nil for
	// any other source.
	Spent func() bool
	// At, if not nil, reads the same content at any offset. It lets Put send large content to several nodes.
	At io.ReaderAt
}

// BytesSource is content in memory.
func BytesSource(p []byte) Source {
	return Source{Size: int64(len(p)), At: bytes.NewReader(p), Open: func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(p)), nil
	}}
}

// ErrReadOnce is the error of a second Open on a source that can be read only once.
var ErrReadOnce = errors.New("the content can be read only once, so the upload cannot be tried again")

// PutOptions are the optional parts of a write.
type PutOptions struct {
	Tier        model.Tier        // TierUnset: the path decides
	Meta        map[string]string // X-Meta-*, names without the prefix
	ContentType string
	// Hash sends a SHA-256, which the server verifies and stores, so that HasContent can recognize the file. The source
	// is read twice. It has no effect on a source that can be read only once.
	Hash bool
	// IfMatch stores the file only over the version with this ETag, or with "*" over any. IfNoneMatch "*" stores it
	// only where there is none. Otherwise the error is precondition_failed.
	IfMatch, IfNoneMatch string
	// Progress is told of bytes sent; a negative count takes back those of an
	// attempt that failed. It may be called concurrently.
	Progress func(bytes int64)
}

func (o *PutOptions) setConditions(h http.Header) {
	if o.IfMatch != "" {
		h.Set("If-Match", o.IfMatch)
	}
	if o.IfNoneMatch != "" {
		h.Set("If-None-Match", o.IfNoneMatch)
	}
}

// Put stores src at path and returns when the server has it, with a receipt
// whose size and checksum agree with what was sent.
func (c *Client) Put(ctx context.Context, path string, src Source, o PutOptions) (api.Receipt, error) {
	k, err := putCall(path, o)
	if err != nil {
		return api.Receipt{}, err
	}
	if o.Progress == nil {
		o.Progress = func(int64) {}
	}
	// Large content is uploaded in parts if several peers are usable (width). A conditional write stays one request,
	// which the server can refuse before its body is sent.
	if src.At != nil && src.Size > 2*partBytes && o.IfMatch+o.IfNoneMatch == "" {
		c.discover(ctx, src.Size)
		if c.peers.width() > 0 {
			if receipt, err := c.putInParts(ctx, path, src, o); !NeedsOnePut(err) {
				return receipt, err
			}
		}
	}
	o.setConditions(k.header)
	return c.sendContent(ctx, k, src, o)
}

// sendContent repeats a request with src as its body until the server confirms its size and checksum.
func (c *Client) sendContent(ctx context.Context, k *call, src Source, o PutOptions) (api.Receipt, error) {
	if src.Size >= 0 && src.Size <= smallBytes {
		content, err := readSmall(src)
		if err != nil {
			return api.Receipt{}, model.Errorf(model.CodeInternal, k.op, "%w", err)
		}
		k.header.Set("X-Checksum-Crc32c", encodeChecksum(UpdateChecksum(0, content)))
		src = BytesSource(content)
	}
	// The hash is a header, so it needs a pass over the content before the upload. Spent is nil if that can be read
	// again.
	if o.Hash && src.Spent == nil && src.Size >= 0 {
		hash, err := src.hash(ctx)
		if err != nil {
			return api.Receipt{}, model.Errorf(model.CodeInternal, k.op, "%w", err)
		}
		k.header.Set("Content-Digest", "sha-256=:"+base64.StdEncoding.EncodeToString(hash)+":")
	}
	if src.Spent == nil { // content that can be read only once could not be sent again after a peer fails
		c.spreadBody(ctx, k, src.Size)
	}
	var receipt api.Receipt
	err := c.repeat(ctx, k.op, true, func(timeout time.Duration) (bool, error) {
		var err error
		receipt, err = c.putOnce(ctx, timeout, *k, src, o.Progress)
		// The bytes of a failed attempt are no progress, because the next one sends all of them again.
		return false, finalIfSpent(err, src)
	})
	return receipt, err
}

// finalIfSpent makes a retryable failure final if the source cannot be read again. The error keeps the original cause.
func finalIfSpent(err error, src Source) error {
	var f *failure
	if src.Spent == nil || !errors.As(err, &f) || !f.retryable || !src.Spent() {
		return err
	}
	g := *f
	e := *f.err
	e.Message += "; " + ErrReadOnce.Error()
	g.err = &e
	g.retryable = false
	return &g
}

func putCall(path string, o PutOptions) (*call, error) {
	k := &call{op: "put " + path, method: http.MethodPut, path: "/files" + path, header: http.Header{}}
	if err := model.CheckPath(path); err != nil {
		return nil, err
	}
	// All attempts send the same key, which makes the write repeatable.
	k.header.Set("Idempotency-Key", rand.Text())
	if o.Tier != model.TierUnset {
		k.header.Set("X-Storage-Tier", strconv.Itoa(int(o.Tier)))
	}
	if o.ContentType != "" {
		k.header.Set("Content-Type", o.ContentType)
	}
	for name, value := range o.Meta {
		k.header.Set("X-Meta-"+name, value)
	}
	return k, nil
}

func readSmall(src Source) ([]byte, error) {
	r, err := src.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	content := make([]byte, src.Size)
	if _, err := io.ReadFull(r, content); err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = errShrunk
		}
		return nil, err
	}
	return content, nil
}

var errShrunk = errors.New("the file became shorter while it was read")

func (c *Client) putOnce(
	ctx context.Context, timeout time.Duration, k call, src Source, progress func(int64),
) (receipt api.Receipt, err error) {
	ctx, w := c.watchTransfer(ctx, &k, timeout)
	defer w.stop()
	// Large content has no checksum in the request. It is computed on the way, and compared with the receipt.
	sent := &sending{size: src.Size, watch: w, progress: progress}
	if src.Size == 0 {
		sent.complete.Store(1 << 32) // nothing will be read; the crc32c of nothing is 0
	}
	k.length = src.Size
	k.body = func() (io.Reader, error) {
		r, err := src.Open()
		if err != nil {
			return nil, model.Errorf(model.CodeInternal, k.op, "%w", err)
		}
		sent.src = r
		return sent, nil
	}
	defer func() {
		if err != nil {
			sent.abandon()
		}
	}()
	resp, err := c.send(ctx, &k)
	if err != nil {
		return api.Receipt{}, err
	}
	defer resp.Body.Close()
	w.moved()
	if err := c.classifyReadError(ctx, &k, decodeJSON(ctx, k.op, resp, &receipt)); err != nil {
		return api.Receipt{}, err
	}
	return receipt, sent.compare(k.op, receipt)
}

// sending is the body of one attempt: it tracks size, checksum and progress. net/http may still read it for a moment
// after the attempt has failed.
type sending struct {
	src      io.ReadCloser
	size     int64
	watch    *watch
	progress func(int64)

	count    int64
	crc      uint32
	complete atomic.Uint64 // 1<<32 | crc once all has been read
	total    atomic.Int64

	mu        sync.Mutex // guards the two below
	reported  int64
	abandoned bool
}

// Read passes on the source, and turns its end before size into an error: a
// shorter body must never look like a whole one.
func (s *sending) Read(p []byte) (int, error) {
	if s.size >= 0 {
		if s.count == s.size {
			return 0, io.EOF // ignore bytes appended since the upload began
		}
		p = p[:min(int64(len(p)), s.size-s.count)]
	}
	n, err := s.src.Read(p)
	s.count += int64(n)
	s.crc = UpdateChecksum(s.crc, p[:n])
	s.total.Store(s.count)
	if n > 0 {
		s.watch.moved()
		s.report(int64(n))
	}
	if s.count == s.size || (s.size < 0 && err == io.EOF) {
		// Before the last byte is handed out, so that an answer always finds it.
		s.complete.Store(1<<32 | uint64(s.crc))
	}
	switch {
	case err == io.EOF && s.size >= 0 && s.count < s.size:
		return n, &localError{errShrunk}
	case err != nil && err != io.EOF:
		return n, &localError{fmt.Errorf("cannot read the file: %w", err)}
	}
	return n, err
}

// Close closes the source.
func (s *sending) Close() error { return s.src.Close() }

func (s *sending) report(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.abandoned {
		s.reported += n
		s.progress(n)
	}
}

// abandon takes back the progress of a failed attempt.
func (s *sending) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandoned = true
	s.progress(-s.reported)
}

// compare returns an error unless the receipt matches the bytes sent.
func (s *sending) compare(op string, r api.Receipt) error {
	state := s.complete.Load()
	switch want := encodeChecksum(uint32(state)); {
	case state == 0:
		return model.Errorf(model.CodeCorrupt, op, "the server answered before all of the content had been sent")
	case r.SizeBytes != s.total.Load():
		return model.Errorf(model.CodeCorrupt, op,
			"%d bytes were sent, but the receipt says %d", s.total.Load(), r.SizeBytes)
	case r.ChecksumCRC32C != want:
		return model.Errorf(model.CodeCorrupt, op, "the receipt has the checksum %q, but the sent content has %q; "+
			"the stored file is damaged: put the file again", r.ChecksumCRC32C, want)
	}
	return nil
}
