package edge

import (
	"context"
	"io"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Content returns a reader of `length` verified bytes of one version of a file, from byte `from` on. Unless its first
// read returns them all, it pins the content until it is closed. Reads fail with source_changed if the version was gone
// before that, or if the reader has lost its pin. They end with ctx.
func (c *Client) Content(
	ctx context.Context, tenant, path string, row *messages.FileRow, from, length uint64,
) (io.ReadCloser, error) {
	return c.reader(ctx, tenant, path, row, from, length)
}

// ReadAt fills buf with the content of one version of a file from byte `from` on. It pins nothing, and fails like a
// read of Content.
func (c *Client) ReadAt(
	ctx context.Context, tenant, path string, row *messages.FileRow, from uint64, buf []byte,
) error {
	r, err := c.reader(ctx, tenant, path, row, from, uint64(len(buf)))
	if err != nil {
		return err
	}
	defer r.Close()
	r.pins = false
	_, err = io.ReadFull(r, buf)
	return err
}

func (c *Client) reader(
	ctx context.Context, tenant, path string, row *messages.FileRow, from, length uint64,
) (*extentReader, error) {
	if row.NeedsCustomerKey() && model.CustomerKeyOf(ctx) == nil {
		return nil, errCustomerKey
	}
	extents, err := c.Extents(ctx, tenant, path, row)
	if err != nil {
		return nil, err
	}
	return &extentReader{
		ctx: ctx, client: c, tenant: tenant, path: path, id: row.VersionID(), extents: extents,
		at: from, left: length, pins: true,
	}, nil
}

// extentReader reads the verified content of one version, even if compaction moves its extents meanwhile.
type extentReader struct {
	ctx          context.Context
	client       *Client
	tenant, path string
	id           uint64
	extents      []*messages.Extent // all
	content      io.ReadCloser      // of these extents; nil: not open
	at           uint64             // offset in the file
	left         uint64             // bytes still to read
	pins         bool               // it has yet to pin its content
	pin          model.Pin          // nil: it has none
}

// Read implements io.Reader.
func (r *extentReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.read(p)
	if model.CodeOf(err) == model.CodeNotFound {
		// The volume was dropped: compaction or a change of tier has moved its content.
		if err = r.resolve(); err == nil {
			n, err = r.read(p)
			if model.CodeOf(err) == model.CodeNotFound {
				err = model.Errorf(model.CodeUnavailable, "copy",
					"the content of %s is being moved; try again: %w", r.path, err)
			}
		}
	}
	if err != nil {
		return 0, err
	}
	r.at, r.left = r.at+uint64(n), r.left-uint64(n)
	return n, nil
}

// read reads from the present extent, after it has pinned the content if more reads will follow.
func (r *extentReader) read(p []byte) (n int, err error) {
	if r.pins {
		at := position{rest: r.extents}
		at.skip(r.at)
		if min(uint64(len(p)), at.span(r.at+r.left)) < r.left {
			r.pin, err = r.client.Pin(r.ctx, messages.PinKind_PIN_DOWNLOAD, r.tenant, r.path, at.rest)
			if r.pins = err != nil; err != nil {
				return 0, err
			}
		}
	}
	if r.pin != nil {
		r.pin.Renew(r.ctx)
	}
	if r.content == nil {
		r.content = r.client.OpenExtents(r.ctx, r.extents, r.at, r.at+r.left)
	}
	if n, err = r.content.Read(p); err != nil {
		r.closeContent()
	}
	return n, err
}

func (r *extentReader) closeContent() {
	if r.content != nil {
		_ = r.content.Close() // it never fails
		r.content = nil
	}
}

// Close ends the read-ahead and the pin.
func (r *extentReader) Close() error {
	r.closeContent()
	if r.pin != nil {
		r.pin.Release(r.ctx, 0)
	}
	return nil
}

// resolve looks up where the extents of the version are now.
func (r *extentReader) resolve() error {
	s, err := r.client.stat(r.ctx, &messages.Stat{
		Header: &messages.Header{CheckedOnly: true}, Tenant: r.tenant, Path: r.path, VersionId: r.id,
	})
	if model.CodeOf(err) == model.CodeNotFound {
		s, err = r.client.statChecked(r.ctx, r.tenant, r.path) // was the file replaced, or deleted?
	}
	if err != nil {
		return err
	}
	if s.Row.VersionID() != r.id {
		return model.Errorf(model.CodeConflict, "copy", "%s was replaced while it was read; try again", r.path).
			With(model.DetailReason, "source_changed")
	}
	extents, err := r.client.Extents(r.ctx, r.tenant, r.path, s.Row)
	if err == nil {
		r.extents = extents
	}
	return err
}
