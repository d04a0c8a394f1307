package download

import (
	"context"
	"errors"
	"io"
	"slices"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Gateway is the part of the edge that a Source needs. *edge.Client implements it, and describes the methods.
type Gateway interface {
	messages.Querier
	StatVersion(ctx context.Context, tenant, path string, id uint64, withVolumes bool) (*messages.StatReply, error)
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	ManifestRange(
		ctx context.Context, tenant, path string, row *messages.FileRow, from, to uint64,
	) (*messages.ReadManifestReply, error)
	PartExtents(
		ctx context.Context, tenant string, part *messages.MultipartRef, row *messages.FileRow,
	) ([]*messages.Extent, error)
	ReadExtent(ctx context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error)
	OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser
	Pin(ctx context.Context, kind messages.PinKind, tenant, path string, extents []*messages.Extent) (model.Pin, error)
}

// Source reads one version of a file, wherever its extents are moved meanwhile.
type Source struct {
	Gateway      Gateway
	Tenant, Path string
	Row          *messages.FileRow
	Part         *messages.MultipartRef // in place of Path; if its content moves, reads return ErrVersionGone
	window                              // as of the last lookup
	// Stream is the context of a streamed response, or nil. Its content is read ahead and has no deadline.
	// Its first read pins the content, unless it is the only one. Each range must be read in order and to its end.
	Stream  context.Context
	NoPin   bool          // not even a stream pins the content
	Ranges  bool          // other ranges follow that of the first read
	content io.ReadCloser // the rest of the current range; nil: not open
	drained bool          // content has lent the end of its range, so it stays open until the next call
	pin     model.Pin     // nil: it has none

	at    int   // the extent that the last read was in
	start int64 // where its content begins in the file
}

// window is the consecutive extents with the bytes [from, to) of a file.
type window struct {
	extents  []*messages.Extent
	from, to int64
}

// ErrVersionGone means that the version was deleted, or that a file of one piece was renamed.
var ErrVersionGone = errors.New("the version was replaced while it was read")

// AlignBytes aligns the pieces of an extent, so that checksum blocks are rarely read twice.
const AlignBytes = 1 << 20

// Lender is a reader that can save its caller a copy.
type Lender interface {
	// Lend reads up to len(p) bytes, and returns them in one or more pieces. These are in p, or in memory of the reader
	// that must not be modified, and that is valid until its next call. It returns no bytes together with an error.
	Lend(p []byte) ([][]byte, error)
}

// Lend is Lender.Lend for any reader.
func Lend(r io.Reader, p []byte) ([][]byte, error) {
	if l, ok := r.(Lender); ok {
		return l.Lend(p)
	}
	n, err := io.ReadAtLeast(r, p, 1)
	if err != nil {
		return nil, err
	}
	return [][]byte{p[:n]}, nil
}

// Read appends to dst content from offset on: up to limit bytes, not beyond to, and within one extent, so at least one
// byte.
func (f *Source) Read(ctx context.Context, offset, to, limit int64, dst []byte) ([]byte, error) {
	out := dst
	err := f.read(ctx, offset, to, limit, func(e *messages.Extent, from, n int64) (err error) {
		if f.Stream != nil {
			out = slices.Grow(dst, int(n))[:len(dst)+int(n)]
			_, err = io.ReadFull(f.open(offset, to), out[len(dst):])
			if err != nil || offset+n == to {
				f.closeContent()
			}
			return err
		}
		out, err = f.Gateway.ReadExtent(ctx, e, uint64(from), uint64(from+n), dst)
		if got := int64(len(out) - len(dst)); err == nil && got != n {
			return model.Errorf(model.CodeInternal, "get", "an extent read gave %d bytes in place of %d", got, n)
		}
		return err
	})
	if err != nil {
		return dst, err
	}
	return out, nil
}

// Lend is Read for a source with a Stream. It returns n bytes, at most len(p), as Lender.Lend does.
func (f *Source) Lend(ctx context.Context, offset, to int64, p []byte) (pieces [][]byte, n int64, err error) {
	err = f.read(ctx, offset, to, int64(len(p)), func(_ *messages.Extent, _, most int64) (err error) {
		if pieces, err = Lend(f.open(offset, to), p[:most]); err != nil {
			f.closeContent()
		}
		// The caller could take io.EOF for the end of its range.
		if err == io.EOF {
			return io.ErrUnexpectedEOF
		}
		return err
	})
	for _, piece := range pieces {
		n += int64(len(piece))
	}
	f.drained = offset+n == to
	return pieces, n, err
}

// read calls use for the next n bytes, which begin at from in an extent. It repeats that if the content has moved.
func (f *Source) read(
	ctx context.Context, offset, to, limit int64, use func(e *messages.Extent, from, n int64) error,
) error {
	if f.drained {
		f.closeContent()
	}
	if err := f.Resolve(ctx, offset, to); err != nil {
		return err
	}
	for moves := 0; ; moves++ {
		e, from, end := f.locate(offset, to, limit)
		err := f.keep(ctx, end < to-f.start)
		if err == nil {
			err = use(e, from, end-from)
		}
		if err == nil {
			return nil
		}
		if moves == maxMoves {
			return stillMoving(err)
		}
		if err := f.follow(ctx, err); err != nil {
			return err
		}
	}
}

// locate returns the extent that holds offset, and the bytes [from, end) of it that the next read gets.
func (f *Source) locate(offset, to, limit int64) (e *messages.Extent, from, end int64) {
	// The search continues from the last read, unless this one is before it.
	if offset < f.start {
		f.at = 0
		f.start = f.from
	}
	for f.start+int64(f.extents[f.at].ContentBytes()) <= offset {
		f.start += int64(f.extents[f.at].ContentBytes())
		f.at++
	}
	e = f.extents[f.at]
	from = offset - f.start
	end = min(to-f.start, int64(e.ContentBytes()), from+limit)
	// If only limit cuts the read short, end it at a boundary, so that the next read begins at one.
	if aligned := end / AlignBytes * AlignBytes; aligned > from && end < min(to-f.start, int64(e.ContentBytes())) {
		end = aligned
	}
	return e, from, end
}

// open returns the reader of the range [offset, to) of a stream.
func (f *Source) open(offset, to int64) io.Reader {
	if f.content == nil {
		f.content = f.Gateway.OpenExtents(f.Stream, f.extents, uint64(offset-f.from), uint64(to-f.from))
	}
	return f.content
}

func (f *Source) closeContent() {
	f.drained = false
	if f.content != nil {
		_ = f.content.Close() // it only cancels the read-ahead
		f.content = nil
	}
}

// keep pins the content before the first of several reads, and renews the pin for the others. more says that the range
// continues after this read. A pin keeps the volumes from being dropped, so a download can finish although its file is
// deleted or replaced.
func (f *Source) keep(ctx context.Context, more bool) (err error) {
	if f.pin != nil {
		f.pin.Renew(ctx)
	} else if f.Stream != nil && !f.NoPin && (more || f.Ranges) {
		needed := f.extents
		// A single range never returns to earlier extents. With several, the next may begin anywhere.
		if !f.Ranges {
			needed = needed[f.at:]
		}
		f.pin, err = f.Gateway.Pin(ctx, messages.PinKind_PIN_DOWNLOAD, f.Tenant, f.Path, needed)
	}
	return err
}

// Close ends the read-ahead and the pin. The source may be nil.
func (f *Source) Close(ctx context.Context) {
	if f == nil {
		return
	}
	f.closeContent()
	if f.pin != nil {
		f.pin.Release(ctx, 0)
	}
}

// ReadAll appends the whole content to dst.
func (f *Source) ReadAll(ctx context.Context, dst []byte) ([]byte, error) {
	size := int64(f.Row.SizeBytes)
	for offset := int64(0); offset < size; {
		out, err := f.Read(ctx, offset, size, size, dst)
		if err != nil {
			return dst, err
		}
		offset += int64(len(out) - len(dst))
		dst = out
	}
	return dst, nil
}

// CopyTo writes the whole content to w, through a buffer of up to AlignBytes.
func (f *Source) CopyTo(ctx context.Context, w io.Writer) (err error) {
	var buf []byte
	for at, size := int64(0), int64(f.Row.SizeBytes); at < size && err == nil; at += int64(len(buf)) {
		if buf, err = f.Read(ctx, at, size, AlignBytes, buf[:0]); err == nil {
			_, err = w.Write(buf)
		}
	}
	return err
}
