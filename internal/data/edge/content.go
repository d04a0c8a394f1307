package edge

import (
	"context"
	"errors"
	"io"

	"tiercel/cluster/model"
	"tiercel/internal/data/download"
	"tiercel/messages"
)

// Content returns a reader of `length` verified bytes of one version of a file, from byte `from` on. Unless its first
// read returns them all, it pins the content until it is closed. Reads fail with source_changed if the version was gone
// before that, or if it is gone and the reader has lost its pin. They end with ctx.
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
	r.source.NoPin = true
	_, err = io.ReadFull(r, buf)
	return err
}

func (c *Client) reader(
	ctx context.Context, tenant, path string, row *messages.FileRow, from, length uint64,
) (*contentReader, error) {
	if row.NeedsCustomerKey() && model.CustomerKeyOf(ctx) == nil {
		return nil, errCustomerKey
	}
	r := &contentReader{
		source: download.Source{Gateway: c, Tenant: tenant, Path: path, Row: row, Stream: ctx},
		client: c, at: int64(from), end: int64(min(from+length, row.SizeBytes)),
	}
	if err := r.source.Resolve(ctx, r.at, r.end); err != nil {
		return nil, r.explain(err)
	}
	return r, nil
}

// contentReader reads the bytes [at, end) of a source.
type contentReader struct {
	source  download.Source
	client  *Client
	at, end int64
}

// Read implements io.Reader.
func (r *contentReader) Read(p []byte) (int, error) {
	if r.at >= r.end {
		return 0, io.EOF
	}
	read, err := r.source.Read(r.source.Stream, r.at, r.end, int64(len(p)), p[:0])
	r.at += int64(len(read))
	return len(read), r.explain(err)
}

// Lend implements download.Lender.
func (r *contentReader) Lend(p []byte) ([][]byte, error) {
	if r.at >= r.end {
		return nil, io.EOF
	}
	pieces, n, err := r.source.Lend(r.source.Stream, r.at, r.end, p)
	r.at += n
	return pieces, r.explain(err)
}

// explain turns ErrVersionGone into not_found if the file was deleted, and into source_changed if it was replaced.
func (r *contentReader) explain(err error) error {
	if !errors.Is(err, download.ErrVersionGone) {
		return err
	}
	// For a deleted file, the error of this lookup is the not_found that the caller should get.
	if _, err := r.client.statChecked(r.source.Stream, r.source.Tenant, r.source.Path); err != nil {
		return err
	}
	return model.Errorf(model.CodeConflict, "copy", "%s was replaced while it was read; try again", r.source.Path).
		With(model.DetailReason, "source_changed")
}

// Close ends the read-ahead and the pin.
func (r *contentReader) Close() error {
	r.source.Close(r.source.Stream)
	return nil
}
