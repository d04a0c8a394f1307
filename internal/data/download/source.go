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

// Read appends to dst content from offset on: up to limit bytes, not beyond to, and within one extent, so at least one
// byte.
func (f *Source) Read(ctx context.Context, offset, to, limit int64, dst []byte) ([]byte, error) {
	if err := f.Resolve(ctx, offset, to); err != nil {
		return dst, err
	}
	for moves := 0; ; moves++ {
		out, err := f.readOnce(ctx, offset, to, limit, dst)
		if err == nil {
			return out, nil
		}
		if moves == maxMoves {
			return dst, stillMoving(err)
		}
		if err := f.follow(ctx, err); err != nil {
			return dst, err
		}
	}
}

func (f *Source) readOnce(ctx context.Context, offset, to, limit int64, dst []byte) ([]byte, error) {
	// Find the extent that holds offset. The search continues from the last read, unless this one is before it.
	if offset < f.start {
		f.at = 0
		f.start = f.from
	}
	for f.start+int64(f.extents[f.at].ContentBytes()) <= offset {
		f.start += int64(f.extents[f.at].ContentBytes())
		f.at++
	}
	e := f.extents[f.at]
	from := offset - f.start
	end := min(to-f.start, int64(e.ContentBytes()), from+limit)
	// If only limit cuts the read short, end it at a boundary, so that the next read begins at one.
	if aligned := end / AlignBytes * AlignBytes; aligned > from && end < min(to-f.start, int64(e.ContentBytes())) {
		end = aligned
	}
	if err := f.keep(ctx, end < to-f.start); err != nil {
		return dst, err
	}
	if f.Stream != nil {
		return f.readStream(offset, to, int(end-from), dst)
	}
	before := len(dst)
	out, err := f.Gateway.ReadExtent(ctx, e, uint64(from), uint64(end), dst)
	if err != nil {
		return dst, err
	}
	if got := int64(len(out) - before); got != end-from {
		return dst, model.Errorf(model.CodeInternal, "get",
			"an extent read gave %d bytes in place of %d", got, end-from)
	}
	return out, nil
}

// readStream appends the next n bytes of the range [offset, to) to dst.
func (f *Source) readStream(offset, to int64, n int, dst []byte) ([]byte, error) {
	if f.content == nil {
		f.content = f.Gateway.OpenExtents(f.Stream, f.extents, uint64(offset-f.from), uint64(to-f.from))
	}
	out := slices.Grow(dst, n)[:len(dst)+n]
	if _, err := io.ReadFull(f.content, out[len(dst):]); err != nil {
		f.closeContent()
		return dst, err
	}
	if offset+int64(n) == to {
		f.closeContent()
	}
	return out, nil
}

func (f *Source) closeContent() {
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
