package mirror

import (
	"cmp"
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
)

// Hugging Face clients time out after 10 seconds without a byte.
const (
	firstByteTimeout = 7 * time.Second
	trickleInterval  = 2 * time.Second
	reserveBytes     = 4096
)

// Reader reads a range of a file while any node downloads it.
type Reader struct {
	f      *Fetch
	ctx    context.Context
	file   upstream.File
	at, to int64

	upload  *multipart.Upload // from which unverified content was read; nil: none
	content io.ReadCloser     // the rest of a part or of the file; nil: not open
	final   bool              // the file is verified
}

// Open returns a reader of the bytes [from, to) of a file, and downloads it ahead of the others. It returns overloaded
// if the first byte does not arrive in time.
func (f *Fetch) Open(ctx context.Context, file upstream.File, from, to int64) (*Reader, error) {
	r := &Reader{f: f, ctx: ctx, file: file, at: from, to: to}
	wait, cancel := f.m.env.Timeout(ctx, firstByteTimeout)
	defer cancel()
	err := r.await(wait)
	if err != nil && (wait.Err() != nil || isTransient(err)) {
		return nil, busy("%s has not arrived from the upstream yet", file.Path)
	}
	return r, err
}

// await opens the next content. At the end of the range, it waits until the file is verified.
func (r *Reader) await(ctx context.Context) error {
	for pause := pollInterval / 32; ; pause = min(2*pause, pollInterval) {
		var ended error
		select {
		case <-r.f.done:
			ended = cmp.Or(r.f.err, busy("the release has been deleted"))
		default:
		}
		if err := r.open(ctx); r.content != nil || err != nil {
			return err
		}
		if ended != nil {
			return ended
		}
		if !r.f.m.env.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
}

// open sets content if the next byte is stored.
func (r *Reader) open(ctx context.Context) error {
	store := r.f.m.store
	whole, err := r.f.verified(ctx, r.file)
	if err != nil {
		return err
	}
	if whole == nil {
		r.f.start(r.file, 1)
		if err = r.openPart(ctx); errors.Is(err, multipart.ErrNoUpload) {
			return nil
		}
		return err
	}
	if r.upload != nil && whole.Row.Meta[multipart.MetaUpload] != uploadID(r.upload) {
		return model.Errorf(model.CodeCorrupt, op, "the download of %s was restarted", r.file.Path)
	}
	extents, err := store.Extents(ctx, r.f.req.Tenant, whole.Path, whole.Row)
	if err == nil {
		r.content, r.final = store.OpenExtents(r.ctx, extents, uint64(r.at), uint64(r.to)), true
	}
	return storeError(err)
}

func (r *Reader) openPart(ctx context.Context) error {
	before, start := int32(0), int64(0)
	for ; r.at < r.to && partEnd(r.file, start) <= r.at; before++ {
		start = partEnd(r.file, start)
	}
	// The last part is read from the file, which follows it immediately.
	if r.at == r.to || partEnd(r.file, start) == r.file.Size {
		return nil
	}
	u := r.upload
	if u == nil {
		u = r.f.uploadOf(r.file)
		if err := u.Find(ctx); err != nil {
			return err
		}
	}
	parts, _, err := u.Parts(ctx, multipart.PartName(before), 1)
	if len(parts) > 0 && parts[0].Path == multipart.PartName(before+1) {
		r.upload = u
		r.content, err = r.f.openPart(r.ctx, u, parts[0], r.at-start)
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
			if failures == attempts || !r.f.m.env.Sleep(r.ctx, pollInterval) {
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
	wait := env.Guard{Env: r.f.m.env, Report: func(*env.Panic) { cancel(errStopped) }}.Go(func() {
		for r.f.m.env.Sleep(ctx, trickleInterval) {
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
	return cmp.Or(err, context.Cause(ctx))
}

// Close ends the read-ahead.
func (r *Reader) Close() (err error) {
	if r.content != nil {
		err = r.content.Close()
		r.content = nil
	}
	return err
}
