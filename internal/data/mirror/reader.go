package mirror

import (
	"context"
	"errors"
	"io"
	"math"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/upstream"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Hugging Face clients time out after 10 seconds without a byte.
const (
	firstByteTimeout = 7 * time.Second
	trickleInterval  = 2 * time.Second
	reserveBytes     = 4096
)

// Reader reads a range of a file while any node downloads it.
type Reader struct {
	c      *Commit
	ctx    context.Context
	file   upstream.File
	at, to int64

	upload  *multipart.Upload // from which unverified content was read; nil: none
	content io.ReadCloser     // the rest of a part or of the file; nil: not open
	owned   bool              // the mirror may fetch the file
	final   bool              // the file is verified
}

// Open returns a reader of the bytes [from, to) of a file, and fetches the whole file if necessary. It returns
// overloaded if the first byte does not arrive in time. It never returns not_found, which clients would cache.
func (c *Commit) Open(ctx context.Context, file upstream.File, from, to int64) (*Reader, error) {
	r := &Reader{c: c, ctx: ctx, file: file, at: from, to: to}
	wait, cancel := c.m.env.Timeout(ctx, firstByteTimeout)
	defer cancel()
	switch err := r.await(wait); {
	case err == nil:
		return r, nil
	// This node may not fetch the file (see fetch). The error is a conflict, which isTransient would accept, but a
	// retry cannot help.
	case model.ReasonOf(err) == model.ReasonPartlyMirrored:
		return nil, err
	case wait.Err() != nil || isTransient(err):
		return nil, busy("%s has not arrived from the upstream yet", file.Path)
	case model.CodeOf(err) == model.CodeNotFound:
		return nil, model.Errorf(model.CodeUnavailable, op, "the upstream lists %s, but does not serve it", file.Path)
	default:
		return nil, err
	}
}

// await opens the next content. At the end of the range, it waits until the file is verified.
func (r *Reader) await(ctx context.Context) error {
	for pause := pollInterval / 32; ; pause = min(2*pause, pollInterval) {
		if err := r.open(ctx); r.content != nil || err != nil {
			return err
		}
		if !r.c.m.env.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
}

// open sets content if the next byte is stored.
func (r *Reader) open(ctx context.Context) error {
	store := r.c.m.store
	whole, err := r.c.verified(ctx, r.file)
	if err != nil {
		return err
	}
	if whole == nil {
		if err := r.fetch(ctx); err != nil {
			return err
		}
		// The upload has not begun yet, or has just become the file. The caller polls again.
		if err = r.openPart(ctx); errors.Is(err, multipart.ErrNoUpload) {
			return nil
		}
		return err
	}
	// The client has got unverified bytes of r.upload. They are known to be right only if the file was made of that
	// upload.
	if r.upload != nil && whole.Row.Meta[multipart.MetaUpload] != uploadID(r.upload) {
		return model.Errorf(model.CodeCorrupt, op, "the download of %s was restarted", r.file.Path)
	}
	found := &messages.ReadManifestReply{Extents: whole.Row.Extents}
	from := uint64(r.at)
	to := uint64(r.to)
	// A file with many extents has them in a separate manifest. Only those of the range are read, and found.Start is
	// the offset in the file at which the first of them begins.
	if whole.Row.Manifest != 0 {
		found, err = store.ManifestRange(ctx, r.c.req.Tenant, whole.Path, whole.Row, from, to)
	}
	if err == nil {
		r.content = store.OpenExtents(r.ctx, found.Extents, from-found.Start, to-found.Start)
		r.final = true
	}
	return storeError(err)
}

// fetch makes sure that the node is fetching the file. It returns the error of a recent attempt.
// If the node has no room for another download, it returns nil, and the next poll tries again.
func (r *Reader) fetch(ctx context.Context) error {
	if m, req := r.c.m, r.c.req; !r.owned {
		if owns, err := m.Owns(ctx, req.Tenant, req.Repo); !owns || !m.forwards(req) {
			if err != nil {
				return err
			}
			return model.Errorf(model.CodeConflict, op,
				"%s has not been fetched, and this node does not fetch %s; see --hub-allow", r.file.Path, req.Repo).
				With(model.DetailReason, model.ReasonPartlyMirrored)
		}
		r.owned = true
	}
	return r.c.start(r.file).failure()
}

// openPart sets content if the part with the next byte is stored. Part boundaries follow from partEnd, so it can count
// the parts before that one without reading them.
func (r *Reader) openPart(ctx context.Context) error {
	before := int32(0)
	start := int64(0)
	for ; r.at < r.to && partEnd(r.file, start) <= r.at; before++ {
		start = partEnd(r.file, start)
	}
	// The last part is read from the file, which follows it immediately.
	if r.at == r.to || partEnd(r.file, start) == r.file.Size {
		return nil
	}
	u := r.upload
	if u == nil {
		u = r.c.downloadOf(r.file).Upload
		if err := u.Find(ctx); err != nil {
			return err
		}
	}
	// Parts are numbered from 1, and the listing begins after the given name.
	parts, _, err := u.Parts(ctx, multipart.PartName(before), 1)
	if len(parts) > 0 && parts[0].Path == multipart.PartName(before+1) {
		r.upload = u
		r.content, err = r.c.openPart(r.ctx, u, parts[0], r.at-start)
	}
	return err
}

// read returns io.EOF only after the file is verified.
func (r *Reader) read(p []byte) (n int, err error) {
	for failures := 0; n == 0; {
		switch {
		case r.at == r.to && r.final:
			return 0, io.EOF
		case r.content == nil:
			err = r.await(r.ctx)
		default:
			n, err = r.content.Read(p[:min(int64(len(p)), r.to-r.at)])
			r.at += int64(n)
			if err != nil || r.at == r.to {
				_ = r.Close() // it only cancels the read-ahead
			}
		}
		if err != nil && !errors.Is(err, io.EOF) {
			failures++
			if failures == attempts || !r.c.m.env.Sleep(r.ctx, pollInterval) {
				return n, err
			}
		}
	}
	return n, nil
}

// Send passes the range to an unbuffered write. It keeps the last bytes in reserve until the file is verified, so
// a client never receives all of a wrong file. While it waits, single bytes of the reserve prevent a timeout.
func (r *Reader) Send(write func([]byte) error) (err error) {
	var (
		mu      sync.Mutex
		reserve []byte
	)
	ctx, cancel := context.WithCancelCause(r.ctx)
	r.ctx = ctx
	// send adds bytes to the reserve, and writes at most limit bytes of it, leaving at least keep.
	send := func(add []byte, limit, keep int) {
		mu.Lock()
		defer mu.Unlock()
		reserve = append(reserve, add...)
		if n := min(limit, len(reserve)-keep); n > 0 && ctx.Err() == nil {
			if err := write(reserve[:n]); err != nil {
				cancel(err)
			}
			reserve = append(reserve[:0], reserve[n:]...)
		}
	}
	wait := env.Guard{Env: r.c.m.env, Report: func(*env.Panic) { cancel(errStopped) }}.Go(func() {
		for r.c.m.env.Sleep(ctx, trickleInterval) {
			// One byte always stays in reserve, so trickling never completes an unverified range.
			send(nil, 1, 1)
		}
	})
	defer wait()
	defer cancel(nil)
	for buf, n := make([]byte, 64<<10), 0; err == nil && ctx.Err() == nil; {
		n, err = r.read(buf)
		send(buf[:n], math.MaxInt, reserveBytes)
	}
	if err == io.EOF {
		send(nil, math.MaxInt, 0)
		err = nil
	}
	if err != nil {
		return err
	}
	return context.Cause(ctx)
}

// Close ends the read-ahead.
func (r *Reader) Close() (err error) {
	if r.content != nil {
		err = r.content.Close()
		r.content = nil
	}
	return err
}
