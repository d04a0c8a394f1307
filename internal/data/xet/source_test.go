package xet

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/pending"
	"tiercel/messages"
)

// digits has one file. A read of its volume 1 fails after two bytes.
type digits struct {
	pending.Store
	stat                *messages.StatReply
	statErr, extentsErr error
	open                int // readers
}

func digitsIn(volume, version uint64) *messages.StatReply {
	extents := []*messages.Extent{{Volume: volume, BodyBytes: 10}}
	return &messages.StatReply{Row: &messages.FileRow{Version: version, SizeBytes: 10, Extents: extents}}
}

func (d *digits) Stat(context.Context, string, string, bool) (*messages.StatReply, error) {
	return d.stat, d.statErr
}

func (d *digits) Extents(_ context.Context, _, _ string, row *messages.FileRow) ([]*messages.Extent, error) {
	return row.Extents, d.extentsErr
}

func (d *digits) OpenExtents(_ context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser {
	content := io.Reader(strings.NewReader("0123456789"[from:to]))
	if extents[0].Volume == 1 {
		content = io.MultiReader(io.LimitReader(content, 2), iotest.ErrReader(errMoved))
	}
	d.open++
	return struct {
		io.Reader
		io.Closer
	}{content, d}
}

func (d *digits) Close() error { d.open--; return nil }

func TestReadAt_FollowsMovedContentButNotAnotherVersion(t *testing.T) {
	for name, c := range map[string]struct {
		now  digits
		want model.Code
	}{
		"moved":    {digits{stat: digitsIn(2, 1)}, ""},
		"replaced": {digits{stat: digitsIn(2, 2)}, model.CodeUnavailable},
		"deleted":  {digits{statErr: errMoved}, model.CodeUnavailable},
	} {
		s, err := sourceOf(t.Context(), pending.Objects{Store: &c.now}, "/f", digitsIn(1, 1).Row)
		require.NoError(t, err)
		got, err := s.readAt(t.Context(), 3, 5)
		assert.Equal(t, c.want, model.CodeOf(err), name)
		assert.Equal(t, err == nil, string(got) == "34567", name)
		assert.Zero(t, c.now.open, name)

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = s.readAt(ctx, 0, 1)
		assert.ErrorIs(t, err, context.Canceled)
	}
}

// not_found would end the session.
func TestOpenSource_ReportsAMissingFileOnlyIfThatIsCertain(t *testing.T) {
	stale := model.Errorf(model.CodeNotFound, "stat", "none").With(model.DetailConsistency, model.ConsistencyUnchecked)
	for store, want := range map[*digits]model.Code{
		{statErr: errMoved}: model.CodeNotFound,
		{statErr: stale}:    model.CodeNoMaster,
		{stat: &messages.StatReply{Unchecked: true}}: model.CodeNoMaster,
		{stat: digitsIn(1, 1), extentsErr: errMoved}: model.CodeUnavailable,
	} {
		_, err := openSource(t.Context(), pending.Objects{Store: store}, "/f")
		assert.Equal(t, want, model.CodeOf(err))
	}
}
