package images

import (
	"context"
	"fmt"
	"io"
	"time"

	"tiercel/cluster/image"
	"tiercel/cluster/model"
	"tiercel/internal/data/download"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// holdEvery is the time between two calls of LayerRead.Hold.
const holdEvery = time.Minute

// LayerRead describes a read of the bytes [From, To) of a layer.
type LayerRead struct {
	// Releases have the layer, each possibly with its own copy of the content. The read begins with the first one, and
	// continues in the next one after an error.
	Releases []*messages.Release
	Layer    *messages.ImageLayer
	From, To uint64
	// Open returns the source of a file of the release. If that has a Stream, its content is pinned and read ahead.
	Open func(stored string, row *messages.FileRow) (download.Source, error)
	// Hold renews the lease of the release that is read, whose later files a pin does not cover. It may be nil.
	Hold func(context.Context, *messages.Release) error
}

// LayerReader assembles a range of a layer. It holds one page of a listing, whatever the size of the layer. It
// implements download.Lender.
type LayerReader struct {
	read    LayerRead
	service Service
	ctx     context.Context
	heldAt  time.Time
	at      uint64 // the offset in the layer of the next byte to return
	current int    // index in read.Releases
	cursor
}

// cursor is a position in the files of one release.
type cursor struct {
	release  *messages.Release
	page     []*messages.ListedFile // the listed files after the current one
	next     *messages.List         // the request for the following page; nil after the last
	entries  uint32                 // files of the layer so far, including the current one
	previous string                 // relative path of the current file

	// The current entry has headers, then content, and then zeros. After the last file, it has only the trailer.
	file                       *messages.ListedFile
	headers                    []byte
	contentAt, zerosAt, endsAt uint64           // offsets in the layer
	source                     *download.Source // of file; nil until its content is read
}

// OpenLayer returns a reader, which the caller must close. It uses ctx until then.
func (s Service) OpenLayer(ctx context.Context, read LayerRead) *LayerReader {
	l := &LayerReader{read: read, service: s, ctx: ctx, at: read.From, heldAt: env.OrLive(s.Env).Now()}
	l.rewind()
	return l
}

// rewind moves the cursor before the first file of the layer in the current release.
func (l *LayerReader) rewind() {
	r := l.read.Releases[l.current]
	// List.After excludes its own path, so the first file needs a separate listing. It sorts before all longer paths.
	l.cursor = cursor{release: r, next: &messages.List{Prefix: r.Directory + l.read.Layer.FirstPath, Limit: 1}}
}

// Lend implements download.Lender. If no release has the next bytes, it returns the first error.
func (l *LayerReader) Lend(p []byte) ([][]byte, error) {
	if l.at >= l.read.To {
		return nil, io.EOF
	}
	pieces, firstErr := l.lend(p)
	if firstErr == nil {
		return pieces, nil
	}
	for range len(l.read.Releases) - 1 {
		if l.ctx.Err() != nil {
			break
		}
		l.source.Close(l.ctx)
		l.current = (l.current + 1) % len(l.read.Releases)
		l.heldAt = time.Time{}
		l.rewind()
		if pieces, err := l.lend(p); err == nil {
			return pieces, nil
		}
	}
	return nil, firstErr
}

// lend is Lend for the current release.
func (l *LayerReader) lend(p []byte) (pieces [][]byte, err error) {
	if err := l.hold(); err != nil {
		return nil, err
	}
	for l.at >= l.endsAt {
		if err := l.nextEntry(); err != nil {
			return nil, err
		}
	}
	p = p[:min(uint64(len(p)), l.read.To-l.at)]
	at := l.at
	if at < l.contentAt {
		n := copy(p, l.headers[uint64(len(l.headers))-(l.contentAt-at):])
		pieces = [][]byte{p[:n]}
		p = p[n:]
		at += uint64(n)
	}
	switch {
	case len(p) == 0:
	// Content is returned together with its headers, so that the first call finds a file that cannot be read. A
	// response can then still have an error status.
	case at < l.zerosAt:
		content, err := l.content(at, p)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", l.previous, err)
		}
		pieces = append(pieces, content...)
	case at < l.endsAt:
		p = p[:min(uint64(len(p)), l.endsAt-at)]
		clear(p)
		pieces = append(pieces, p)
	}
	for _, piece := range pieces {
		l.at += uint64(len(piece))
	}
	return pieces, nil
}

// Read implements io.Reader.
func (l *LayerReader) Read(p []byte) (n int, err error) {
	pieces, err := l.Lend(p)
	for _, piece := range pieces {
		n += copy(p[n:], piece)
	}
	return n, err
}

// Close ends the read-ahead and the pin of the current file.
func (l *LayerReader) Close() error {
	l.source.Close(l.ctx)
	l.source = nil
	return nil
}

func (l *LayerReader) hold() error {
	now := env.OrLive(l.service.Env).Now()
	if l.read.Hold == nil || now.Sub(l.heldAt) < holdEvery {
		return nil
	}
	l.heldAt = now
	// If the release is gone, the pin still lets the current file finish. The next listing or file then fails.
	if err := l.read.Hold(l.ctx, l.release); !releases.IsGone(err) {
		return err
	}
	return nil
}

// content returns up to len(p) bytes of the current file, from an offset in the layer.
func (l *LayerReader) content(at uint64, p []byte) ([][]byte, error) {
	if l.source == nil {
		source, err := l.read.Open(releases.StoredPath(l.release, l.file.Path), l.file.Row)
		if err != nil {
			return nil, err
		}
		l.source = &source
	}
	from := int64(at - l.contentAt)
	to := int64(min(l.zerosAt, l.read.To) - l.contentAt)
	if l.source.Stream != nil {
		pieces, _, err := l.source.Lend(l.ctx, from, to, p)
		return pieces, err
	}
	piece, err := l.source.Read(l.ctx, from, to, int64(len(p)), p[:0])
	return [][]byte{piece}, err
}

// nextEntry moves to the next file of the layer, or to its trailer. It reads no content, so a range begins cheaply.
func (l *LayerReader) nextEntry() (err error) {
	layer := l.read.Layer
	l.source.Close(l.ctx)
	l.source = nil
	if l.entries == layer.Files {
		if l.endsAt+image.TrailerBytes != layer.SizeBytes {
			return l.mismatch()
		}
		l.endsAt = layer.SizeBytes
		return nil
	}
	if l.file, err = l.nextFile(); err != nil {
		return err
	}
	path := l.file.Path[len(l.release.Directory):]
	size := l.file.Row.SizeBytes
	l.headers = image.AppendHeaders(l.headers[:0], l.previous, path, size)
	l.contentAt = l.endsAt + uint64(len(l.headers))
	l.zerosAt = l.contentAt + size
	l.endsAt = l.zerosAt + image.PaddingBytes(size)
	l.previous = path
	l.entries++
	return nil
}

// nextFile returns the next file of the release that has the size class of the layer.
func (l *LayerReader) nextFile() (*messages.ListedFile, error) {
	for len(l.page) > 0 || l.next != nil {
		if len(l.page) == 0 {
			if err := l.listPage(); err != nil {
				return nil, err
			}
			continue
		}
		f := l.page[0]
		l.page = l.page[1:]
		if image.ClassOf(f.Row.SizeBytes) == image.SizeClass(l.read.Layer.SizeClass) {
			return f, nil
		}
	}
	return nil, l.mismatch()
}

// filesPerPage bounds the memory of a slow client's response.
const filesPerPage = 250

func (l *LayerReader) listPage() error {
	page, err := l.service.ListFiles(l.ctx, l.release, l.next)
	if err != nil {
		return err
	}
	l.page = page.Files
	switch {
	case l.next.Prefix != "":
		l.next = &messages.List{After: l.next.Prefix, Limit: filesPerPage}
	case page.Next != "":
		l.next = &messages.List{After: page.Next, Limit: filesPerPage}
	default:
		l.next = nil
	}
	return nil
}

func (l *LayerReader) mismatch() error {
	return model.Errorf(model.CodeInternal, "read layer", "the files of the release %s of %s do not match its image",
		releases.Label(l.release), l.release.Directory)
}
