package xet

import (
	"context"
	"io"

	"tiercel/cluster/model"
	"tiercel/internal/data/pending"
	"tiercel/messages"
)

// source is a stored file. It never changes.
type source struct {
	store   pending.Objects
	path    string
	row     *messages.FileRow
	extents []*messages.Extent
	bounds  []int64 // where each extent begins, and where the last one ends
}

// openSource returns the current file at a path. It rejects an answer that no quorum has confirmed, also a negative
// one: callers take not_found for certain, and may end the session because of it.
func openSource(ctx context.Context, store pending.Objects, path string) (*source, error) {
	stat, err := store.Store.Stat(ctx, store.Tenant, path, false)
	if stat.GetUnchecked() ||
		messages.FromError(err).GetDetails()[model.DetailConsistency] == model.ConsistencyUnchecked {
		return nil, model.Errorf(model.CodeNoMaster, "push", "the cluster has no master; try again")
	}
	if err != nil {
		return nil, err
	}
	return sourceOf(ctx, store, path, stat.Row)
}

// sourceOf is openSource for a row that has its extents, unlike those of a listing.
func sourceOf(ctx context.Context, store pending.Objects, path string, row *messages.FileRow) (_ *source, err error) {
	s := &source{store: store, path: path, row: row, bounds: []int64{0}}
	if s.extents, err = store.Store.Extents(ctx, store.Tenant, path, s.row); err != nil {
		return nil, retryIfGone(err)
	}
	for i, e := range s.extents {
		s.bounds = append(s.bounds, s.bounds[i]+int64(e.ContentBytes()))
	}
	return s, nil
}

// retryIfGone replaces not_found with unavailable, and returns other errors unchanged. A source is not found if it was
// replaced, or moved by compaction. Where the error reaches the client, it then repeats its request.
func retryIfGone(err error) error {
	if model.CodeOf(err) == model.CodeNotFound {
		return model.Errorf(model.CodeUnavailable, "push", "the uploaded content is being moved; try again")
	}
	return err
}

func (s *source) size() int64 { return int64(s.row.SizeBytes) }

// readAt returns n bytes at an offset.
func (s *source) readAt(ctx context.Context, offset, n int64) ([]byte, error) {
	if offset+n > s.size() {
		return nil, invalid("the shard refers to a chunk that its xorb does not have")
	}
	r := readSpans(ctx, span{s, offset, offset + n})
	buf := make([]byte, n)
	defer r.close()
	_, err := io.ReadFull(r, buf)
	return buf, err
}

// span is the bytes [from, to) of a source.
type span struct {
	*source
	from, to int64
}

// spanReader reads the concatenation of spans.
type spanReader struct {
	ctx     context.Context
	current span // what is left of it
	rest    []span
	content io.ReadCloser // of current; nil: not open
}

func readSpans(ctx context.Context, spans ...span) *spanReader {
	return &spanReader{ctx: ctx, rest: spans}
}

// Read implements io.Reader. It follows content that compaction has moved.
func (r *spanReader) Read(p []byte) (int, error) {
	for r.current.from == r.current.to {
		r.close()
		if len(r.rest) == 0 {
			return 0, io.EOF
		}
		r.current = r.rest[0]
		r.rest = r.rest[1:]
	}
	n, err := r.read(p)
	if model.CodeOf(err) != model.CodeNotFound {
		return n, err
	}
	r.close()
	now, _ := openSource(r.ctx, r.current.store, r.current.path) // after a failure, the client retries
	// Continue only with the same version. The rest of another one would not belong to the bytes that were read.
	if now != nil && now.row.VersionID() == r.current.row.VersionID() {
		r.current.source = now
		n, err = r.read(p)
	}
	return n, retryIfGone(err)
}

func (r *spanReader) read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	s := &r.current
	if r.content == nil {
		r.content = s.store.Store.OpenExtents(r.ctx, s.extents, uint64(s.from), uint64(s.to))
	}
	n, err := io.ReadAtLeast(r.content, p, min(1, len(p)))
	s.from += int64(n)
	return n, err
}

func (r *spanReader) close() {
	if r.content != nil {
		_ = r.content.Close() // it only cancels the read-ahead
		r.content = nil
	}
}
